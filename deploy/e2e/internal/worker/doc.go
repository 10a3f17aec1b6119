// Package worker has what the processes of a benchmark share: how one takes commands, and the loops that it measures with.
//
// A worker reads a command a line, a verb and key=value words, and answers each with a line of JSON: numbers, texts, or an
// error. It ends with its standard input.
//
//	Run              the worker's side: commands, and `profile`, which all have
//	Start, Do, End   the side that tells it
//	Loop, Window     callers that each wait for the answer to one thing before the next; one sender with many under way
//
// What this package does not do: it knows neither services nor clients, and uses the standard library alone, so that programs
// of other modules can be workers too.
package worker
