cmake_minimum_required(VERSION 3.16)
project(reportd C)
find_package(keystead 0.1 REQUIRED)

add_executable(reportd reportd.c)
target_link_libraries(reportd PRIVATE keystead::keystead)
