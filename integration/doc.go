// Package integration tests whole nodes: the real binary, real containerd and
// runc, the real kernel, each host a network namespace that the test has made.
//
// Start reading at example_test.go. lab_test.go builds the networks between the nodes, bed_test.go has the type node
// with its options, and engine_test.go adds Docker or nerdctl to a node.
package integration
