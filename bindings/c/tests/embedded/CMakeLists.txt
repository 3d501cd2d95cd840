# A project that builds the library itself. KEYSTEAD_SOURCE is the repository.
cmake_minimum_required(VERSION 3.16)
project(embedded C CXX)
set(CMAKE_CXX_STANDARD 11)

include(FetchContent)
FetchContent_Declare(keystead SOURCE_DIR "${KEYSTEAD_SOURCE}")
FetchContent_MakeAvailable(keystead)

add_executable(shared ../outside/main.c standard.cpp)
target_link_libraries(shared keystead::keystead)

add_executable(static ../outside/main.c)
target_link_libraries(static keystead::static)
