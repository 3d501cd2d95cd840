// Measures the CPU of this process for each operation, and prints it as a Markdown table.

import java.io.File

private const val MAX_WARM_UP_ROUNDS = 30
private const val ROUNDS = 5

fun printHeader() = println("| client CPU per operation | Keystead | jetcd | Keystead / jetcd |\n|---|---|---|---|")

/** Each function runs one round and returns the number of its operations. They take turns, so that both meet the same load. */
fun printRow(name: String, keystead: () -> Long, jetcd: () -> Long) {
    warmUp { keystead() + jetcd() }
    val rounds = List(ROUNDS) { microsEach(keystead) to microsEach(jetcd) }
    val (ours, theirs) = rounds.unzip().toList().map { it.sorted()[ROUNDS / 2] }
    println("| $name | %.1f µs | %.1f µs | %.2f |".format(ours, theirs, ours / theirs))
}

/** Repeats [round] until the JIT compiler is almost idle, which takes much longer for jetcd. */
private fun warmUp(round: () -> Unit) {
    repeat(MAX_WARM_UP_ROUNDS) {
        val (working, compiling) = cpuNanos() to compilerNanos()
        round()
        if (compilerNanos() - compiling < (cpuNanos() - working) / 20) return
    }
}

private fun microsEach(round: () -> Long): Double {
    val before = cpuNanos()
    val operations = round()
    return (cpuNanos() - before) / 1e3 / operations
}

/** Includes native threads and the garbage collector, but not the JIT compiler, whose work ends in a long-running application. */
private fun cpuNanos() = ProcessHandle.current().info().totalCpuDuration().get().toNanos() - compilerNanos()

private fun compilerNanos() = compilerThreads.sumOf { it.resolve("schedstat").readText().substringBefore(' ').toLong() }

private val compilerThreads = File("/proc/self/task").listFiles()!!.filter { "Compiler" in it.resolve("comm").readText() }
