static_assert(__cplusplus >= 201703L, "the target keystead::keystead must ask for C++17");
