// Package console is the web page of `tandemctl console`: a live picture of replication, topics and consumer groups
// with plots and settings, message search, delayed messages, dead letters, events, and traces.
//
// It shows what package admin returns, and diagnoses nothing by itself. The server renders every page from embedded
// templates; a small script fetches the page again and applies the differences.
//
// A view is one account's connection to the cluster, with the samples that were taken through it. Pages of the picture
// and of lists read the last sample, so their cost does not grow with visitors, and a silent node does not delay them.
// Where rights are on, a visitor gets only the view of the credentials that they have logged in with: the console has
// none of its own, and the nodes decide every call. Traces do not come from such calls, so traceAccess guards them.
//
// An action is a form, a question and a report. The console offers it only where its operator has given the Permit, and
// makes the change only with the ticket of the question, once.
//
// What this package does not do: it stores nothing. Plots and sessions end with the process.
package console
