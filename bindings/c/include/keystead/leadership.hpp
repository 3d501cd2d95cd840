// The leadership of an election.
#pragma once

#include <keystead/lock.hpp>

namespace keystead {

template <class Face>
class BasicLeadership : public BasicLock<Face> {
public:
    using BasicLock<Face>::BasicLock;

    /// A number that is higher for each later leader: the fencing token.
    std::int64_t term() const { return this->fencing_token(); }

    /// Changes the value that observers of the election see.
    Returns<Face, void> proclaim(std::string_view value) const {
        return Face::run(ks_proclaim(this->handle_, detail::bytes(value)), detail::nothing);
    }

    /// Ends the leadership and waits for that.
    Returns<Face, void> resign() const { return this->unlock(); }
};

/// The leadership of an election, with the guarantees of a `Lock`. Its destructor resigns, and waits for that for a
/// second at most.
class [[nodiscard]] Leadership : public detail::Owner<BasicLeadership, ks_unlock> {
public:
    using Owner::Owner;
};

}  // namespace keystead
