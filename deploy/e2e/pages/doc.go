// Package pages has only tests. They run the commands of README.md, of the getting-started pages and of two guides with
// the real programs, as a reader of an unpacked archive would: in an empty folder, and without Go.
//
// One bash runs the ```sh blocks of a page in order, and stops at the first command that fails. It leaves out a block
// that follows the line `<!-- not run: reason -->`. A ```text block after a ```sh block, before the next heading, shows
// that block's output. Its lines must appear in the real output, in their order. Words with a digit, units of size and
// the width of spaces may differ, and `...` stands for any text.
//
// A block whose last line starts the broker stands for the reader's first terminal: the broker keeps running, and the
// page goes on when it is ready. A page that starts no broker gets one, as its reader has one from the quick start.
//
// A block that follows the line `<!-- file: name -->` is saved under that name. The admin API's guide has such programs.
// It needs further tools, so only `make admin-api` runs it, together with the README's call of grpcurl.
//
// TANDEM_TEST_BIN names a folder with the programs. Without it, the test builds broker and tandemctl.
package pages
