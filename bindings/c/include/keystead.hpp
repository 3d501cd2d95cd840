// The client of Keystead and etcd for C++17 and later. Link the library `keystead`.
//
//     keystead::Client client("http://127.0.0.1:2379");
//     keystead::Lock lock = client.lock("locks/report");
//     lock.put("report", "written by the lock holder");
//
// Blocking and asynchronous: a method waits for its result. `async()` of the same object has methods that return a
// `Call`, for callbacks, `std::future` and `co_await`: see keystead/call.hpp.
//
// Errors: every failed call throws `keystead::Error`.
//
// Threads: every thread may use every object at any time, except that only one at a time may read from a watch, a scan
// or a subscription or run a `Call`, and that nothing may use an object while it is moved or destroyed.
//
// Fork: a child must connect again. Objects of its parent throw `ErrorKind::Forked` there, and the parent's locks stay
// with the parent.
//
// keystead.h has the rules for signals, `pthread_cancel`, stack sizes and the exit of the process.
#pragma once

#if defined(__cpp_exceptions) || defined(_CPPUNWIND)
#include <keystead/client.hpp>
#include <keystead/server.hpp>
#else
#error "keystead.hpp reports errors by exceptions, which are disabled: use the C header keystead.h, which needs none"
#endif
