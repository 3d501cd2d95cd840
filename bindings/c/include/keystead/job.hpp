// Scheduled jobs.
#pragma once

#include <keystead/session.hpp>

namespace keystead {

/// The tick of a scheduler that a run belongs to. Ticks are times in whole seconds.
class Tick {
public:
    /// The tick that is due by this host's clock when the job starts. For a cron job that is the latest scheduled time.
    /// Otherwise ticks are the multiples of the job's period since 1970 in UTC, plus `offset`, and a host that is early
    /// by a tenth of the period, and five minutes at most, gets the coming tick.
    static Tick clock(std::chrono::milliseconds offset = {}) { return Tick(offset.count(), 0, 0); }

    /// The tick that `clock` would have given at `time`, for work that has waited in a queue since then.
    static Tick fired(std::chrono::system_clock::time_point time, std::chrono::milliseconds offset = {}) {
        return Tick(offset.count(), unix_ms(time), 0);
    }

    /// The tick at exactly `time`, for a scheduler that reports when a run was due. It suits any schedule.
    static Tick scheduled(std::chrono::system_clock::time_point time) { return Tick(0, 0, unix_ms(time)); }

    /// The tick for functions of keystead.h.
    const ks_tick* raw() const noexcept { return &raw_; }

private:
    Tick(std::int64_t offset_ms, std::int64_t fired_ms, std::int64_t scheduled_ms)
        : raw_{sizeof(ks_tick), offset_ms, fired_ms, scheduled_ms} {}

    static std::int64_t unix_ms(std::chrono::system_clock::time_point time) {
        const auto ms = std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch()).count();
        // In a `ks_tick`, 0 means that the time is not given.
        return ms == 0 ? 1 : ms;
    }

    ks_tick raw_;
};

/// How to start a job. It needs either `cron` or `every`.
struct JobOptions {
    /// The schedule as a cron expression, such as `0 3 * * *`.
    std::string cron{};
    /// The time zone of `cron`, such as `Europe/Berlin`. By default this host's.
    std::string zone{};
    /// The length of a period, at least a second.
    std::chrono::milliseconds every{};
    /// The tick to run. By default the latest scheduled time of `cron`, and no tick for `every`.
    std::optional<Tick> tick{};
    /// How long the run outlives a process that was killed or cut off. By default ten seconds.
    std::chrono::milliseconds ttl{};
    /// A run that failed or died does not count.
    bool retry = false;
};

/// The state of a run.
enum class JobState {
    Running = KS_JOB_STATE_RUNNING,
    /// The process recorded its result.
    Finished = KS_JOB_STATE_FINISHED,
    /// The process ended without a result, or has been cut off from the servers for the TTL.
    Died = KS_JOB_STATE_DIED,
};

/// A job and its last run.
struct JobStatus {
    std::string name;
    JobState state = JobState::Running;
    /// 0 for success. Nothing unless the run has finished.
    std::optional<int> exit_code;
    /// Nothing unless the run has finished.
    std::optional<std::chrono::milliseconds> took;
    /// The last 4 KiB.
    std::string output;
    Process process;
    /// The length of the period that began with this run. For a cron job, the time from its tick to the next.
    std::chrono::milliseconds every{};
    /// The cron expression and its time zone, such as `0 3 * * * (Europe/Berlin)`. Empty for a job with a period.
    std::string cron{};
    /// The latest 64 scheduled times that did not run, the oldest first.
    std::vector<std::chrono::system_clock::time_point> skipped{};
};

namespace detail {

inline JobStatus job_status(const ks_job_detail& job) {
    const ks_job_status& from = job.status;
    JobStatus status{text(from.name), static_cast<JobState>(from.state), {}, {}, text(from.output),
                     process(from.process), std::chrono::milliseconds(from.every_ms)};
    if (status.state == JobState::Finished) {
        status.exit_code = from.exit_code;
        status.took = std::chrono::milliseconds(from.took_ms);
    }
    status.cron = text(job.cron);
    for (std::size_t index = 0; index < job.skipped_len; ++index) {
        status.skipped.emplace_back(std::chrono::seconds(job.skipped[index]));
    }
    return status;
}

inline std::vector<JobStatus> jobs(const ks_job_details& from) { return list(from.jobs, from.len, job_status); }

}  // namespace detail

template <class Face>
class BasicJobRun : public detail::View<ks_job_run> {
public:
    using View::View;

    /// The scheduled time that this run is for. Nothing for a job with a period that was started without a tick.
    std::optional<std::chrono::system_clock::time_point> tick() const {
        const std::chrono::seconds time(ks_job_run_tick(handle_));
        if (time.count() < 0) return std::nullopt;
        return std::chrono::system_clock::time_point(time);
    }

    State state() const { return static_cast<State>(ks_job_run_state(handle_)); }
    /// Whether this process still has the run to itself, according to the local clock. Sends no request.
    bool held() const { return state() != State::Lost; }

    /// Waits until the run is lost or finished. After a loss another process may start the job, so stop its work.
    Returns<Face, Loss> lost() const { return Face::run(ks_job_run_lost(handle_), detail::number<Loss>); }

    /// Records the result: the exit code, 0 for success, and the last 4 KiB of the output.
    Returns<Face, void> finish(int exit_code, std::string_view output = {}) const {
        return Face::run(ks_job_finish(handle_, exit_code, detail::bytes(output)), detail::nothing);
    }
};

/// A run of a job, which this process has to itself. If it is destroyed before `finish`, as by an exception, the job
/// counts as died.
class [[nodiscard]] JobRun : public detail::Owner<BasicJobRun> {
public:
    using Owner::Owner;
};

}  // namespace keystead
