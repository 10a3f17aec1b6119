// Package textfile reads the files that people save: in UTF-8 or, after a byte order mark, in UTF-16, and with the line
// ends of any system.
//
// What this package does not do: it guesses no character set, and it is not for message bodies or for the files that
// Tandem stores.
package textfile
