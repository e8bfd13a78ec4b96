package fastpath

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/feature"
)

// TryBPF loads an empty tc program, and returns the kernel's error, if any. It always fails in an unprivileged
// container.
func TryBPF() error {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
	if err != nil {
		return err
	}
	return program.Close()
}

// explainLoadError returns a feature.Missing if the kernel rejects even an empty BPF program. Otherwise it wraps err.
//
// The check is needed because the ebpf library attributes every EPERM to RLIMIT_MEMLOCK. That message is misleading
// when BPF is forbidden altogether.
func explainLoadError(err error) error {
	if refusal := TryBPF(); errors.Is(refusal, unix.EPERM) || errors.Is(refusal, unix.ENOSYS) {
		return feature.Missing{Feature: feature.BPF, Err: refusal}
	}
	return fmt.Errorf("load the BPF programs: %w", err)
}
