// Input ranges over what arrives in batches: the changes of a watch, the keys of a scan.
#pragma once

#include <keystead/object.hpp>

#include <algorithm>
#include <atomic>
#include <deque>
#include <iterator>

namespace keystead::detail {

template <class T>
T pop(std::deque<T>& elements) {
    T first = std::move(elements.front());
    elements.pop_front();
    return first;
}

/// A flag that any thread may set. Unlike `std::atomic`, it moves with its object.
class Flag {
public:
    Flag() = default;
    Flag(Flag&& other) noexcept : set_(other.is_set()) {}

    Flag& operator=(Flag&& other) noexcept {
        set_ = other.is_set();
        return *this;
    }

    void set() noexcept { set_ = true; }
    bool is_set() const noexcept { return set_; }

private:
    std::atomic<bool> set_{false};
};

/// Iterates over what `next` of a `Source` returns, until that is nothing.
template <class Source, class T>
class Iterator {
public:
    using iterator_category = std::input_iterator_tag;
    using value_type = T;
    using difference_type = std::ptrdiff_t;
    using pointer = const T*;
    using reference = const T&;

    Iterator() = default;
    explicit Iterator(Source& source) : source_(&source) { ++*this; }

    reference operator*() const { return *current_; }
    pointer operator->() const { return &*current_; }

    Iterator& operator++() {
        current_ = source_->next();
        return *this;
    }

    void operator++(int) { ++*this; }

    /// Two iterators are equal if both are at the end.
    friend bool operator==(const Iterator& left, const Iterator& right) {
        return left.current_.has_value() == right.current_.has_value();
    }
    friend bool operator!=(const Iterator& left, const Iterator& right) { return !(left == right); }

private:
    Source* source_ = nullptr;
    std::optional<T> current_;
};

/// An input range over the elements of an object with `next_batch`. A loop that ends early loses nothing: the next one
/// continues after it. Only one thread at a time may read.
template <template <class> class Basic, class T>
class Stream : public Owner<Basic> {
public:
    using Owner<Basic>::Owner;

    /// Waits for the next element. Nothing after the end.
    std::optional<T> next() {
        return take([](auto call) { return call.wait(); });
    }

    /// Waits for the next element, for this long at most. Then it throws `ErrorKind::DeadlineExceeded`, and nothing is
    /// lost.
    std::optional<T> next(std::chrono::milliseconds limit) {
        return take([limit](auto call) { return call.wait(limit); });
    }

    /// Waits for the next elements and returns those that have arrived. Nothing after the end.
    std::optional<std::vector<T>> next_batch() {
        if (cancelled_.is_set()) arrived_.clear();
        if (arrived_.empty()) return this->async().next_batch().wait();
        std::vector<T> batch(std::make_move_iterator(arrived_.begin()), std::make_move_iterator(arrived_.end()));
        arrived_.clear();
        return batch;
    }

    Iterator<Stream, T> begin() { return Iterator<Stream, T>(*this); }
    Iterator<Stream, T> end() { return {}; }

protected:
    /// Tells the reader to drop what it has not returned. Other threads must not touch the reader's buffers.
    Flag cancelled_;

private:
    template <class Wait>
    std::optional<T> take(Wait wait) {
        if (cancelled_.is_set()) arrived_.clear();
        while (arrived_.empty()) {
            std::optional<std::vector<T>> batch = wait(this->async().next_batch());
            if (!batch) return std::nullopt;
            std::move(batch->begin(), batch->end(), std::back_inserter(arrived_));
        }
        return pop(arrived_);
    }

    /// What was not returned yet.
    std::deque<T> arrived_;
};

}  // namespace keystead::detail
