//go:build release

package integration

// oldestRelease is the earliest commit whose agents can run beside the program under test; see membership.OldestLevel.
var oldestRelease = release{"28fd888c", 8}
