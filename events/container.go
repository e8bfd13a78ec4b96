package events

import (
	"fmt"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// NetNSKind is what a container's spec says about its network namespace.
type NetNSKind uint8

const (
	// NetNSUnknown: the record has no spec that could be read.
	NetNSUnknown NetNSKind = iota
	// NetNSNew: the runtime makes a new network namespace.
	NetNSNew
	// NetNSHost: no network namespace is asked for; the task shares the runtime's.
	NetNSHost
	// NetNSPath: the task joins the namespace at Container.NetNSPath.
	NetNSPath
)

func (k NetNSKind) String() string {
	switch k {
	case NetNSUnknown:
		return "unknown"
	case NetNSNew:
		return "new"
	case NetNSHost:
		return "host"
	case NetNSPath:
		return "path"
	}
	return fmt.Sprintf("NetNSKind(%d)", uint8(k))
}

// TaskStatus is a task's state as containerd reports it.
type TaskStatus uint8

const (
	// TaskUnknown: there is or may be a task, but its state could not be had. It proves nothing.
	TaskUnknown TaskStatus = iota
	// TaskCreated: the init process exists and is parked before its exec.
	TaskCreated
	// TaskRunning: the program was started.
	TaskRunning
	// TaskPaused: the task is paused or being paused; its processes exist.
	TaskPaused
	// TaskStopped: the init process has exited.
	TaskStopped
)

func (s TaskStatus) String() string {
	switch s {
	case TaskUnknown:
		return "unknown"
	case TaskCreated:
		return "created"
	case TaskRunning:
		return "running"
	case TaskPaused:
		return "paused"
	case TaskStopped:
		return "stopped"
	}
	return fmt.Sprintf("TaskStatus(%d)", uint8(s))
}

// Task is a container's task. PID is 0 when containerd does not know it: 0 is
// not a process.
type Task struct {
	PID    uint32
	Status TaskStatus
}

// Container is a container's record as containerd has it now. The maps are the
// caller's to read, not to change: image labels are shared between results.
type Container struct {
	Key
	Created time.Time
	Updated time.Time
	// Image is the image's name in containerd; empty with --rootfs.
	Image string
	// Labels are the record's, the image's merged in by the client; see Config.KeepLabel.
	// Look adds Stellar's labels of a Docker container, which dockerd keeps to itself.
	Labels map[string]string
	// Runtime is the runtime's name, such as io.containerd.runc.v2.
	Runtime string
	// RuntimeBinary is the program that runc's shim runs, as with `ctr run --runc-binary`. It is empty for the default.
	RuntimeBinary string
	// CNI is true where the container has or will have a CNI network: its label
	// nerdctl/networks names one, or it bears ctr's CNI extension. Look also sets it for a
	// network of Docker's.
	CNI bool
	// Task is nil when there is no task.
	Task *Task

	// What follows is filled in by Look only, not in a Listing.

	// ExitStatus is that of a Task that is TaskStopped.
	ExitStatus uint32
	// HasImage is false for a container without an image (--rootfs).
	HasImage bool
	// ImageLabels is what the image config itself brings; valid if ImageKnown.
	ImageLabels map[string]string
	// ImageKnown is false when there is no image or its config cannot be read now.
	ImageKnown bool
	// ImageLimit says which limit the image passes, so that its config is never read.
	ImageLimit string
	// Annotations are the OCI annotations of the spec.
	Annotations map[string]string
	// Hostname is the spec's host name, if the user or the engine has set it. StoredHostname is the spec's host name, if
	// Client.StoreHostname has set it.
	Hostname, StoredHostname string
	// NewUTS is true if the runtime creates a UTS namespace for the task, and false if the task shares one.
	NewUTS bool
	// UserRoot: the root is no snapshot of containerd's (--rootfs), or that is not known.
	UserRoot bool
	// ResolvConf and Hosts are what the spec mounts over those files of /etc; "": nothing.
	ResolvConf, Hosts string
	NetNS             NetNSKind
	// NetNSPath is set with NetNSPath alone.
	NetNSPath string
	// WritableMounts are the host paths of the volumes and bind mounts in which the container can keep data.
	WritableMounts []string
	// Docker is what dockerd keeps to itself; nil for a container of another client.
	Docker *dockerstate.Container
}

// Orphan is a task without a container record: containerd lets a record be
// deleted while its task runs.
type Orphan struct {
	Key
	Task Task
}

// Listing is everything that containerd has, the ignored namespaces left out.
// It is complete: a listing that could not be finished is never handed over.
// Tasks are read before containers, so a task that was created in between is
// not in it; its event is on its way.
type Listing struct {
	// Containers bear keys, times, labels, runtime, CNI and task; Look has the rest.
	Containers []Container
	Orphans    []Orphan
	// Namespaces are those that were listed.
	Namespaces []string
	// ServerID names this containerd's data directory. Another one means
	// another containerd: an empty listing from it proves nothing about containers
	// of the one before.
	ServerID string
	// ServerPID is the process that listens on containerd's socket.
	ServerPID int
	// DockerRevision is the current Docker.Revision. If an earlier Look returned the same
	// value, no container's names, networks or ports have changed. 0 means that it is not known.
	DockerRevision uint64
	// At is when the listing began.
	At time.Time
	// First is true for the first listing of a connection.
	First bool
}
