package docker

import (
	"context"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"
	"time"
)

// nogroup is the group ID to use for a user ID that has no account.
const nogroup = 65534

// commandAsOwner prepares a command that drops root's privileges before it reads a user's files. Such files can make
// git or compose read, write or run anything.
//
// The command runs as the first non-root owner found among paths, without root's environment. The user is switched only
// if this process is root.
func commandAsOwner(ctx context.Context, paths []string, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.WaitDelay = os.Environ(), time.Second
	if os.Geteuid() != 0 {
		return cmd
	}
	for _, path := range paths {
		var link syscall.Stat_t
		_ = syscall.Lstat(path, &link) // If the path is missing, the command reports that when it runs.
		uid := int(link.Uid)
		if uid == 0 {
			uid, _, _ = ownerOf(path) // If path is a symbolic link that root owns, use the owner of its target.
		}
		if uid != 0 {
			credential, home := accountOf(uid)
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential, Setsid: true} // The new session has no access to root's terminal.
			cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home}
			break
		}
	}
	return cmd
}

func accountOf(uid int) (credential *syscall.Credential, home string) {
	credential = &syscall.Credential{Uid: uint32(uid), Gid: nogroup}
	account, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return credential, "/nonexistent"
	}
	groups, _ := account.GroupIds() // If this lookup fails, the primary group suffices for the user's own files.
	for _, group := range append(groups, account.Gid) {
		if gid, err := strconv.ParseUint(group, 10, 32); err == nil {
			credential.Gid, credential.Groups = uint32(gid), append(credential.Groups, uint32(gid))
		}
	}
	return credential, account.HomeDir
}
