package ssh

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"

	"stellar.io/stellar/internal/linux/procfs"
)

// invoker is the user who ran the command with sudo. The zero value is this process's own user.
//
// ssh must run as that user to find the user's ~/.ssh. Root also must not run the user's ProxyCommand or become the
// owner of the user's known_hosts.
type invoker struct {
	name       string
	credential *syscall.Credential
	env        []string
}

func findInvoker() (invoker, error) {
	id := os.Getenv("SUDO_UID")
	if os.Geteuid() != 0 || id == "" || id == "0" {
		return invoker{}, nil
	}
	uid, err := strconv.ParseUint(id, 10, 32)
	if err != nil {
		return invoker{}, fmt.Errorf("SUDO_UID: %w", err)
	}
	gid, err := strconv.ParseUint(os.Getenv("SUDO_GID"), 10, 32)
	if err != nil {
		return invoker{}, fmt.Errorf("SUDO_GID: %w", err)
	}
	u := invoker{name: os.Getenv("SUDO_USER"), credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	u.env = append(os.Environ(), "USER="+u.name, "LOGNAME="+u.name)
	if account, err := user.LookupId(id); err == nil { // fails for users from a directory service
		u.env = append(u.env, "HOME="+account.HomeDir)
		groups, _ := account.GroupIds() // After an error, ssh runs with only the primary group.
		for _, group := range groups {
			if gid, err := strconv.ParseUint(group, 10, 32); err == nil {
				u.credential.Groups = append(u.credential.Groups, uint32(gid))
			}
		}
	}
	// Later entries win.
	u.env = append(u.env, sudoEnviron()...)
	if socket := os.Getenv("SSH_AUTH_SOCK"); socket != "" {
		u.env = append(u.env, "SSH_AUTH_SOCK="+socket)
	}
	return u, nil
}

// sudoEnviron returns the original environment of the nearest sudo ancestor process, or nil. That environment includes
// the variables that sudo removes, such as SSH_AUTH_SOCK.
func sudoEnviron() []string {
	for ancestor := range procfs.Ancestors() {
		if name := ancestor.Name(); name == "sudo" || name == "sudo-rs" {
			return ancestor.Environment()
		}
	}
	return nil
}

func (u invoker) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "ssh", args...)
	cmd.Env, cmd.SysProcAttr = u.env, &syscall.SysProcAttr{Credential: u.credential}
	return cmd
}

// suffix returns the ending for the hint "`ssh HOST` must give a shell". Under sudo, ssh runs as the user who typed
// sudo, so the ending names that user. It is "" if ssh runs as this process's own user.
func (u invoker) suffix() string {
	if u.credential == nil {
		return ""
	}
	return " to the local user " + u.name + ", who typed sudo"
}
