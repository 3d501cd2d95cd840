package io.keystead

/** The keys of a call: one key, or a range of keys. */
public class Keys private constructor(
    internal val key: Bytes? = null,
    internal val end: Bytes? = null,
    internal val prefix: Bytes? = null,
    internal val from: Bytes? = null,
) {
    override fun equals(other: Any?): Boolean = other is Keys && fields() == other.fields()

    override fun hashCode(): Int = fields().hashCode()

    private fun fields() = listOf(key, end, prefix, from)

    override fun toString(): String = when {
        prefix != null -> "$prefix*"
        from != null -> "$from.."
        end != null -> "$key..$end"
        else -> "$key"
    }

    internal operator fun contains(other: Bytes): Boolean = when {
        prefix != null -> other.startsWith(prefix)
        from != null -> other >= from
        end != null -> other >= key!! && other < end
        else -> other == key
    }

    public companion object {
        /** Every key. */
        @JvmStatic
        public val all: Keys = Keys(prefix = Bytes(""))

        /** A single key. */
        @JvmStatic
        public fun one(key: Bytes): Keys = Keys(key = key)

        /** A single key. */
        @JvmStatic
        public fun one(key: String): Keys = one(Bytes(key))

        /** The keys that begin with [prefix]. */
        @JvmStatic
        public fun prefix(prefix: Bytes): Keys = Keys(prefix = prefix)

        /** The keys that begin with [prefix]. */
        @JvmStatic
        public fun prefix(prefix: String): Keys = prefix(Bytes(prefix))

        /** The keys from [first] up to, but without, [end]. */
        @JvmStatic
        public fun between(first: Bytes, end: Bytes): Keys = Keys(key = first, end = end)

        /** The keys from [first] up to, but without, [end]. */
        @JvmStatic
        public fun between(first: String, end: String): Keys = between(Bytes(first), Bytes(end))

        /** [first] and all keys after it. */
        @JvmStatic
        public fun from(first: Bytes): Keys = Keys(from = first)

        /** [first] and all keys after it. */
        @JvmStatic
        public fun from(first: String): Keys = from(Bytes(first))
    }
}
