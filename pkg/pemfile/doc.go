// Package pemfile reads certificates and private keys from PEM files, also if those were indented, joined or saved on
// Windows. It never skips a certificate: it reads each one, or refuses the file with the line and the cause. Only a
// certificate whose lines all begin with # counts as a comment. No error quotes a key.
//
// What this package does not do: it decrypts no key, and it verifies no certificate.
package pemfile
