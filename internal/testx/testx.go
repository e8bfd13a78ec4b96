// Package testx is the test bed of the other packages: private containerds of
// two versions, with images made on the spot, and throw-away network
// namespaces. It starts only what it also ends. The helpers that take a TB skip the test
// without root or without the programs that they call.
//
// It does not import package testing, so a demo or a benchmark may use it.
package testx

// Logger is what testx reports to; *testing.T is one.
type Logger interface {
	Logf(format string, args ...any)
}

// TB is the part of testing.TB that the helpers with a t parameter use.
type TB interface {
	Logger
	Helper()
	Fatalf(format string, args ...any)
	Skipf(format string, args ...any)
	Cleanup(func())
}
