//go:build !kernels

package wait

// Slowdown is the factor by which tests lengthen their timeouts and their pauses. It is above 1 only in the virtual
// machines of `make test-kernels`.
const Slowdown = 1
