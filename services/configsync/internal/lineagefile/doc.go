// Package lineagefile saves which log a node's offsets belong to.
//
// A table's version names its epoch. The number alone does not identify the log: an epoch that the present lineage
// lacks may have been empty, or may have written other messages than the log has now. So a node saves the lineage of an
// epoch (File) before its offsets get a version of that epoch.
//
// Groups with the same names have different logs. LogID keeps their nodes apart.
//
// What this package does not do: it knows no queues and changes no offset.
package lineagefile
