// A lock: one holder at a time, and writes that succeed only for the holder.
//
// Needs a member on port 2379 or at ETCDCTL_ENDPOINTS:
// c++ -std=c++20 examples/cpp/lock.cpp $(pkg-config --cflags --libs keystead) && ./a.out
#include <keystead.hpp>

#include <iostream>

using namespace std::chrono_literals;

int main() {
    const auto client = keystead::Client::from_env({.namespace_prefix = "examples/lock/"});
    std::cout << std::boolalpha;

    const keystead::Lock lock = client.lock("report");
    std::cout << "the lock is held: " << lock.held() << '\n';
    lock.put("report", "first edition");

    std::cout << "free for another client: " << client.try_lock("report").has_value() << '\n';
    try {
        const keystead::Lock second = client.lock("report", {.timeout = 200ms});
    } catch (const keystead::Error& error) {
        std::cout << "the other client gave up waiting: " << error.what() << '\n';
    }

    // An operator deletes the lock's key, and another client takes the lock.
    client.remove(lock.key());
    {
        const keystead::Lock next = client.lock("report");
        std::cout << "the next token is higher: " << (next.fencing_token() > lock.fencing_token()) << '\n';
        next.put("report", "second edition");

        // The first holder has not noticed yet. The server checks the lock in the same transaction and refuses the
        // write.
        try {
            lock.put("report", "third edition");
        } catch (const keystead::Error& error) {
            const bool lost = error.kind() == keystead::ErrorKind::LockLost;
            std::cout << "the first holder lost the lock: " << lost << '\n';
        }
        // The destructor releases the lock.
    }
    std::cout << client.get("report")->value << '\n';
}
