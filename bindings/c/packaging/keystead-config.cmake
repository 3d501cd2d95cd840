# The client of Keystead and etcd: link keystead::keystead, or on Linux keystead::static to need no shared library.
get_filename_component(_keystead_prefix "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)

if(NOT TARGET keystead::keystead)
    include("${CMAKE_CURRENT_LIST_DIR}/keystead-targets.cmake")
    if(WIN32)
        _keystead_add_targets("${_keystead_prefix}/include" "${_keystead_prefix}/bin/keystead.dll" "")
        set_target_properties(keystead::keystead PROPERTIES IMPORTED_IMPLIB "${_keystead_prefix}/lib/libkeystead.dll.a")
    elseif(APPLE)
        _keystead_add_targets("${_keystead_prefix}/include" "${_keystead_prefix}/lib/libkeystead.dylib" "")
    else()
        _keystead_add_targets("${_keystead_prefix}/include" "${_keystead_prefix}/lib/libkeystead.so" "${_keystead_prefix}/lib/libkeystead.a")
    endif()
endif()
