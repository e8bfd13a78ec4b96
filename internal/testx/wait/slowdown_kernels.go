//go:build kernels

package wait

// Slowdown is the factor by which tests lengthen their timeouts and their pauses. In an emulated machine, dockerd takes
// minutes to start.
const Slowdown = 10
