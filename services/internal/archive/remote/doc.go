// Package remote reads and writes the archive of one log in a bucket, and makes the listings that the rules of package
// archive need. Its FORMAT.md says what each listing has.
//
// An object is returned only if it matches its name. A listing is complete or an error, except that an object which is
// damaged or cold stays unread in it: the rules then decide on the safe side.
//
// What this package does not do: it decides nothing, and repeats no request.
package remote
