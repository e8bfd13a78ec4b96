package feature

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/hint"
)

// OnHost is the prefix of a suggested fix that must be run on the container's host, which owns the kernel.
const OnHost = "on this container's host: "

// Remedy tells the operator how to get all of the missing features. Pass the result of InContainer.
func Remedy(inContainer bool, missing ...Missing) string {
	var modules, options, refused, steps []string
	for _, m := range missing {
		switch {
		case m.refused():
			refused = append(refused, m.Name)
		case m.IsModule:
			modules = append(modules, m.Name)
		default:
			options = append(options, m.Name)
		}
	}
	if len(options) > 0 {
		steps = append(steps, "boot a kernel with "+strings.Join(options, " and "))
	}
	if len(refused) > 0 {
		policy := "the agent's capabilities, seccomp filter and security module"
		if inContainer {
			policy = "the container's privileges and security profile"
		}
		steps = append(steps, fmt.Sprintf("allow %s in %s", strings.Join(refused, " and "), policy))
	}
	if len(modules) > 0 {
		steps = append(steps, loadModules(modules, inContainer))
	}
	remedy := strings.Join(steps, "; then ")
	if inContainer {
		return OnHost + remedy
	}
	return remedy
}

func loadModules(names []string, inContainer bool) string {
	line, rest := "modprobe "+names[0], ", and list it in /etc/modules-load.d/stellar.conf (if it is not found, boot a kernel that has it)"
	if len(names) > 1 {
		line, rest = "modprobe -a "+strings.Join(names, " "), ", and list them in /etc/modules-load.d/stellar.conf (if one is not found, boot a kernel that has it)"
	}
	command := hint.AsRoot(line)
	if inContainer {
		command = command.Elsewhere()
	}
	return command.Quoted() + rest
}

// InContainer reports whether this process runs in a container, such as one of LXC.
func InContainer() bool {
	if _, err := os.Stat("/run/systemd/container"); err == nil {
		return true
	}
	// Container managers set the environment variable "container" for PID 1. Unlike the file above, this works with any
	// init program.
	environment, err := os.ReadFile("/proc/1/environ")
	if err == nil && strings.Contains("\x00"+string(environment), "\x00container=") {
		return true
	}
	users, err := os.ReadFile("/proc/self/uid_map")
	hostUsers := []string{"0", "0", "4294967295"}
	return err == nil && !slices.Equal(strings.Fields(string(users)), hostUsers)
}
