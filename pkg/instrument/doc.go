// Package instrument makes OpenTelemetry instruments from a name, a unit and a description.
//
// What this package does not do: it exports nothing (see pkg/telemetry), and it is not on the path of a measurement.
package instrument
