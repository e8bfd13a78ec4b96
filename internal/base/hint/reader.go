package hint

import (
	"os"
	"path/filepath"
	"sync/atomic"
)

// Init is an init system.
type Init int

const (
	// UnknownInit is an unsupported init system, or none. Hints then describe an action instead of giving a command.
	UnknownInit Init = iota
	Systemd
	OpenRC
)

// Reader describes the user who reads a hint, and that user's machine.
type Reader struct {
	Init Init
	// Root is true if the reader types into a shell of root.
	Root bool
	// Sudo is the program that gives any other reader the privileges of root: "sudo", "doas", or "" if there is none.
	Sudo string
}

// ThisUser returns the user who has started this process. A user who typed sudo is not root, because the next command
// needs sudo again.
func ThisUser() Reader {
	elevated := os.Getenv("SUDO_UID") != "" || os.Getenv("DOAS_USER") != ""
	return Reader{Init: detectInit("/"), Root: os.Geteuid() == 0 && !elevated, Sudo: detectSudo("/")}
}

// AnyUser returns the reader for a process that does not know who reads its hints, such as the agent. The commands use
// sudo if the machine has it, and so work for root too.
func AnyUser() Reader { return anyUser("/") }

func anyUser(root string) Reader {
	sudo := detectSudo(root)
	return Reader{Init: detectInit(root), Root: sudo == "", Sudo: sudo}
}

// detectInit returns the init system that is running on the system under root. It does not look for systemctl, which
// may be installed although systemd is not running.
func detectInit(root string) Init {
	switch {
	case exists(filepath.Join(root, "run/systemd/system")):
		return Systemd
	case exists(filepath.Join(root, "run/openrc/softlevel")):
		return OpenRC
	}
	return UnknownInit
}

// detectSudo does not search PATH, because the agent's PATH is not the reader's.
func detectSudo(root string) string {
	for _, program := range []string{"sudo", "doas"} {
		if exists(filepath.Join(root, "usr/bin", program)) {
			return program
		}
	}
	return ""
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

var defaultReader atomic.Pointer[Reader]

// SetDefault sets the reader for Command.String and Command.Quoted. A program calls it before it prints a hint, so a
// package-level variable must hold a Command and not its text.
func SetDefault(r Reader) { defaultReader.Store(&r) }

// Default returns the reader that SetDefault has set. Until then it returns root under systemd, so that the output of a
// package does not depend on the machine that tests it.
func Default() Reader {
	if r := defaultReader.Load(); r != nil {
		return *r
	}
	return Reader{Init: Systemd, Root: true}
}
