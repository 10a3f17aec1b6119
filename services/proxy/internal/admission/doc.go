// Package admission bounds the calls of the admin API in number, size and time, so that they leave the proxy to the
// applications. It shares no bound with sends and receives.
//
// What this package does not do: it checks no rights, and it does not decide whether the API is on.
package admission
