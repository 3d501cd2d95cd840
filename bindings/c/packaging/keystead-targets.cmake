# Defines keystead::keystead and keystead::static, for an installed library and for one that is built with the program.
# With an empty `static` there is no keystead::static. Further arguments go to add_library.
function(_keystead_add_targets include shared static)
    add_library(keystead::keystead SHARED IMPORTED ${ARGN})
    set_target_properties(keystead::keystead PROPERTIES IMPORTED_LOCATION "${shared}")
    set(targets keystead::keystead)

    if(NOT static STREQUAL "")
        add_library(keystead::static STATIC IMPORTED ${ARGN})
        set_target_properties(keystead::static PROPERTIES
            IMPORTED_LOCATION "${static}"
            IMPORTED_LINK_INTERFACE_LANGUAGES C
            INTERFACE_LINK_LIBRARIES "pthread;dl;m")
        list(APPEND targets keystead::static)
    endif()

    # One call for each target, because Meson reads a list of targets as one name.
    foreach(target ${targets})
        # A project without C++ must not be asked for a C++ standard.
        set_target_properties(${target} PROPERTIES
            INTERFACE_INCLUDE_DIRECTORIES "${include}"
            INTERFACE_COMPILE_FEATURES "$<$<BOOL:$<CXX_COMPILER_ID>>:cxx_std_17>")
    endforeach()
endfunction()
