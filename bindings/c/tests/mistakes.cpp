// The compiler must warn of exactly the lines that are marked.
#include <keystead.hpp>

using namespace std::chrono_literals;

bool mistakes(const keystead::Client& client) {
    client.lock("x");  // warns
    client.try_lock("x");  // warns
    client.rwlock("x").write();  // warns
    client.election("x").campaign("me");  // warns
    client.register_endpoint("x", {"10.0.0.1:80"});  // warns
    client.session(10s);  // warns
    if (client.try_lock("x")) return true;  // warns
    if (client.semaphore("x", 2).try_acquire()) return true;  // warns
    if (client.async().try_lock("x").wait()) return true;  // warns
    if (client.job("x", 1h)) return true;  // warns

    if (const auto lock = client.try_lock("x")) return lock->held();
    std::optional<keystead::Lock> kept = client.try_lock("x");
    kept = client.try_lock("y");
    auto again = client.try_lock("x");
    again = std::nullopt;
    again = std::move(kept);
    return !client.try_lock("x") || client.try_lock("x").has_value() || again;
}
