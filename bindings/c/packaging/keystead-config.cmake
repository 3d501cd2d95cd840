# The client of Keystead and etcd: link keystead::keystead, or keystead::static to need no shared library.
get_filename_component(_keystead_prefix "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)

if(NOT TARGET keystead::keystead)
    add_library(keystead::keystead SHARED IMPORTED)
    set_target_properties(keystead::keystead PROPERTIES
        IMPORTED_LOCATION "${_keystead_prefix}/lib/libkeystead.so"
        INTERFACE_INCLUDE_DIRECTORIES "${_keystead_prefix}/include")

    add_library(keystead::static STATIC IMPORTED)
    set_target_properties(keystead::static PROPERTIES
        IMPORTED_LOCATION "${_keystead_prefix}/lib/libkeystead.a"
        IMPORTED_LINK_INTERFACE_LANGUAGES C
        INTERFACE_INCLUDE_DIRECTORIES "${_keystead_prefix}/include"
        INTERFACE_LINK_LIBRARIES "pthread;dl;m")
endif()
