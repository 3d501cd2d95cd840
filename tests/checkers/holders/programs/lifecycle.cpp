// Performs the steps of ../lifecycles.py in C++.
#include <keystead.hpp>

#include <iostream>
#include <map>
#include <sstream>

using namespace keystead;
using namespace std::chrono_literals;

/// The objects of one situation.
class Subject {
public:
    Subject(const std::string& name, const std::string& endpoint) : name_(name), client_(endpoint) {}

    void perform(const std::string& verb, const std::string& argument, std::istream& rest) {
        const std::string step = verb + " " + argument;
        if (verb == "session") open_session(argument);
        if (verb == "lead") lead(argument, rest);
        if (verb == "config") open_config();
        if (verb == "unblock") is_unblocked_ = true;
        if (step == "stop candidate") candidate_->stop();
        if (step == "close candidate") candidate_->close();
        if (step == "close session") session_->close();
        if (step == "leave session") session_.reset();
        if (step == "close config") config_->close();
        if (step == "close client") client_.close();
    }

    void print_state() const {
        std::cout << std::boolalpha << "terms=" << terms_ << " notified=" << notified_;
        if (candidate_) {
            std::cout << " active=" << candidate_->active() << " leads=" << candidate_->leads()
                      << " error=" << kind_of(candidate_->error());
        }
        if (guard_) std::cout << " held=" << guard_->held();
        if (config_) std::cout << " value=" << *config_->current() << " config_error=" << kind_of(config_->error());
        std::cout << std::endl;
    }

private:
    static std::string kind_of(const std::optional<Error>& error) {
        return error ? std::to_string(static_cast<int>(error->kind())) : "none";
    }

    /// Throws if `value` is `prefix` and one of the words for THROWN.
    void trigger(const std::string& prefix, const std::string& value) const {
        if (value == prefix + "error") throw std::runtime_error("planted");
        if (value == prefix + "exotic") throw 42;
        if (value == prefix + "exit") pthread_exit(nullptr);
        while (value == prefix + "block" && !is_unblocked_) std::this_thread::sleep_for(50ms);
    }

    void open_session(const std::string& thrown) {
        session_ = client_.session(30s);
        session_->put(name_ + "/key", "");
        guard_ = client_.lock(name_ + "/lock", {.session = &*session_});
        session_->on_lost([this, thrown](Loss) {
            ++notified_;
            trigger("", thrown);
        });
    }

    void lead(const std::string& work, std::istream& rest) {
        std::string refusals, value = name_ + "-value";
        std::size_t size = 0;
        rest >> refusals >> size;
        value.resize(std::max(size, value.size()), ' ');

        const auto run = [this, work](const Leadership& leadership, const StopSignal& stop) {
            ++terms_;
            trigger("", work == "failing_handler" ? "error" : work);
            if (work == "invalid_call") leadership.put("", "");
            if (work == "wait") stop.wait();
        };
        const auto on_error = [this, work](const std::exception& error) {
            std::cerr << name_ + ": " + error.what() + "\n";
            if (work == "failing_handler") trigger("", "exotic");
        };
        auto election = client_.election(name_ + "/election");
        if (refusals != "default") election = election.with_retry_refusals(refusals == "retry");
        candidate_.emplace(election.lead(value, run, {.session = session_ ? &*session_ : nullptr}, on_error));
    }

    void open_config() {
        const auto parse = [this](const std::string& stored) {
            trigger("parser:", stored);
            return stored;
        };
        const auto on_change = [this](const std::string& value) { trigger("callback:", value); };
        config_.emplace(client_.config(name_ + "/config", parse, {.on_change = on_change}));
    }

    std::string name_;
    std::atomic<int> terms_ = 0, notified_ = 0;
    std::atomic<bool> is_unblocked_ = false;
    Client client_;
    std::optional<Session> session_;
    std::optional<Lock> guard_;
    std::optional<Candidate> candidate_;
    std::optional<LiveConfig<std::string>> config_;
};

int main() {
    std::map<std::string, Subject> subjects;
    for (std::string line; std::getline(std::cin, line);) {
        std::istringstream words(line);
        std::string name, verb, argument;
        words >> name >> verb >> argument;
        if (verb == "connect") subjects.try_emplace(name, name, argument);
        subjects.at(name).perform(verb, argument, words);
        subjects.at(name).print_state();
    }
}
