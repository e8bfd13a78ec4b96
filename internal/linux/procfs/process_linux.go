package procfs

import (
	"iter"
	"os"
	"path/filepath"
	"strconv"

	"github.com/prometheus/procfs"
)

// Root is where the proc file system is mounted.
const Root = procfs.DefaultMountPoint

// Process reads the files of one process. After the process has exited, the methods return empty results.
type Process struct {
	PID  int
	Dir  string // such as /proc/1
	proc procfs.Proc
}

func newProcess(root string, proc procfs.Proc) Process {
	return Process{PID: proc.PID, Dir: filepath.Join(root, strconv.Itoa(proc.PID)), proc: proc}
}

// ProcessOf returns the process with the given PID. The error is os.ErrNotExist if there is none.
func ProcessOf(pid int) (Process, error) {
	proc, err := procfs.NewProc(pid)
	return newProcess(Root, proc), err
}

// Processes returns all processes of the proc file system at root, which is Root except in tests.
func Processes(root string) ([]Process, error) {
	fs, err := procfs.NewFS(root)
	if err != nil {
		return nil, err
	}
	procs, err := fs.AllProcs()
	all := make([]Process, len(procs))
	for i, proc := range procs {
		all[i] = newProcess(root, proc)
	}
	return all, err
}

// Ancestors yields the parent of this process, then the parent's parent, and so on.
func Ancestors() iter.Seq[Process] {
	return func(yield func(Process) bool) {
		for pid := os.Getppid(); pid > 0; {
			p, err := ProcessOf(pid)
			if err != nil || !yield(p) {
				return
			}
			stat, err := p.Stat()
			if err != nil {
				return
			}
			pid = stat.Parent
		}
	}
}

// Stat returns the current state of the process, like ReadStat.
func (p Process) Stat() (Stat, error) { return statOf(p.proc) }

// Name returns the name of the program, which the kernel cuts to 15 bytes.
func (p Process) Name() string {
	name, _ := p.proc.Comm()
	return name
}

// Arguments returns the command line without the program's name.
func (p Process) Arguments() []string {
	line, _ := p.proc.CmdLine()
	return line[min(1, len(line)):]
}

// Environment returns the variables with which the process started, each as NAME=VALUE.
func (p Process) Environment() []string {
	variables, _ := p.proc.Environ()
	return variables
}
