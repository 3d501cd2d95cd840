# The C and C++ client for FetchContent and add_subdirectory: link keystead::keystead or, on Linux, keystead::static. Cargo builds the library.
cmake_minimum_required(VERSION 3.16)

file(STRINGS bindings/c/include/keystead.h version REGEX "^#define KS_VERSION ")
string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" version "${version}")
project(keystead VERSION ${version} LANGUAGES C)

if(WIN32)
    message(FATAL_ERROR "On Windows, unpack a release's libkeystead archive and call find_package(keystead)")
endif()

set(KEYSTEAD_BUILT "" CACHE PATH "A directory with a libkeystead that cargo has built; then cargo does not run")

if(KEYSTEAD_BUILT)
    set(built "${KEYSTEAD_BUILT}")
    add_custom_target(keystead_cargo)
else()
    find_program(KEYSTEAD_CARGO cargo HINTS "$ENV{HOME}/.cargo/bin")
    if(NOT KEYSTEAD_CARGO)
        message(FATAL_ERROR "Keystead's client is written in Rust, but cargo is missing: install it from https://rustup.rs")
    endif()
    set(built "${PROJECT_BINARY_DIR}/cargo/release")
    # Rust links musl statically by default, and then makes no shared library.
    execute_process(COMMAND "${KEYSTEAD_CARGO}" -vV OUTPUT_VARIABLE cargo_version)
    set(cargo "${KEYSTEAD_CARGO}")
    if(cargo_version MATCHES "host: [^\n]*-musl")
        set(cargo "${CMAKE_COMMAND}" -E env "RUSTFLAGS=$ENV{RUSTFLAGS} -Ctarget-feature=-crt-static" "${KEYSTEAD_CARGO}")
    endif()
    # It runs in every build, because only cargo knows whether the library is fresh.
    add_custom_target(keystead_cargo
        COMMAND ${cargo} build --locked --release -p keystead-c --target-dir "${PROJECT_BINARY_DIR}/cargo"
        BYPRODUCTS "${built}/libkeystead${CMAKE_SHARED_LIBRARY_SUFFIX}" "${built}/libkeystead.a"
        WORKING_DIRECTORY "${PROJECT_SOURCE_DIR}"
        USES_TERMINAL VERBATIM)
endif()

include(bindings/c/packaging/keystead-targets.cmake)

# A project that embeds the client does not get its tests.
if(PROJECT_SOURCE_DIR STREQUAL CMAKE_SOURCE_DIR)
    enable_testing()
    add_test(NAME c_and_cpp COMMAND "${PROJECT_SOURCE_DIR}/bindings/c/check")
    set_tests_properties(c_and_cpp PROPERTIES SKIP_RETURN_CODE 77)
endif()

if(APPLE)
    # Programs look the library up under this name.
    set(shared "${PROJECT_BINARY_DIR}/libkeystead.${PROJECT_VERSION_MAJOR}.dylib")
    add_custom_command(OUTPUT "${shared}"
        COMMAND "${CMAKE_COMMAND}" -E copy "${built}/libkeystead.dylib" "${shared}"
        DEPENDS "${built}/libkeystead.dylib"
        VERBATIM)
    add_custom_target(keystead_shared DEPENDS "${shared}")
    _keystead_add_targets("${PROJECT_SOURCE_DIR}/bindings/c/include" "${shared}" "" GLOBAL)
    # Without it, CMake could not know that the library needs an rpath before it is built.
    set_target_properties(keystead::keystead PROPERTIES IMPORTED_SONAME "@rpath/libkeystead.${PROJECT_VERSION_MAJOR}.dylib")
    add_dependencies(keystead_shared keystead_cargo)
    add_dependencies(keystead::keystead keystead_shared)
    return()
endif()

set(shared "${PROJECT_BINARY_DIR}/libkeystead.so.${PROJECT_VERSION_MAJOR}")
add_custom_command(OUTPUT "${shared}"
    COMMAND "${CMAKE_STRIP}" --strip-unneeded -o "${shared}" "${built}/libkeystead.so"
    DEPENDS "${built}/libkeystead.so"
    VERBATIM)
add_custom_target(keystead_shared DEPENDS "${shared}")

set(static "${PROJECT_BINARY_DIR}/libkeystead.a")
add_custom_command(OUTPUT "${static}"
    COMMAND "${PROJECT_SOURCE_DIR}/bindings/c/packaging/seal" "${built}/libkeystead.a" "${static}"
    DEPENDS "${built}/libkeystead.a"
    VERBATIM)
add_custom_target(keystead_static DEPENDS "${static}")

_keystead_add_targets("${PROJECT_SOURCE_DIR}/bindings/c/include" "${shared}" "${static}" GLOBAL)
add_dependencies(keystead_shared keystead_cargo)
add_dependencies(keystead_static keystead_cargo)
add_dependencies(keystead::keystead keystead_shared)
add_dependencies(keystead::static keystead_static)
