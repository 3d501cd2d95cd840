package io.keystead

import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import java.nio.file.Path
import kotlin.io.path.readText

class ErrorKindTest {
    @Test
    fun the_kinds_have_the_numbers_of_the_rust_client() {
        val source = Path.of("../../client/src/types/error.rs").readText()
        val inRust = Regex("""^ {4}(\w+) = (\d+),$""", RegexOption.MULTILINE).findAll(source).associate {
            val (name, number) = it.destructured
            number.toLong() to name.replace(Regex("(?<=.)(?=[A-Z])"), "_").uppercase()
        }
        assertEquals(inRust, ErrorKind.entries.associate { it.number to it.name })
    }
}
