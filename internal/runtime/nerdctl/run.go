// Package nerdctl knows the command line of `nerdctl run`: it finds the flags before the
// image's name, and makes what they ask for work with Stellar's networks. Docker's has the same
// syntax. Only Client starts processes.
package nerdctl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// switches are the flags of `nerdctl run`, and nerdctl's own, that take no value. All others
// do, in the next argument unless it is in the same.
var switches = strings.Fields("detach help init interactive no-healthcheck oom-kill-disable privileged publish-all quiet read-only " +
	"rm rootfs sig-proxy tty debug debug-full experimental insecure-registry kube-hide-dupe selinux-enabled version")

// isSwitch reports whether a flag of either engine takes no value.
func isSwitch(name string) bool {
	return slices.Contains(switches, name) || name == "disable-content-trust" || name == "use-api-socket"
}

// globals are nerdctl's own flags, which all its commands take.
var globals = strings.Fields("address host bridge-ip cdi-spec-dirs cgroup-manager cni-netconfpath cni-path data-root debug debug-full experimental " +
	"host-gateway-ip hosts-dir insecure-registry kube-hide-dupe log-file namespace selinux-enabled snapshotter storage-driver userns-remap")

// short are the names of the flags that have a letter, too.
var short = map[byte]string{
	'a': "attach", 'd': "detach", 'e': "env", 'h': "hostname", 'H': "address", 'i': "interactive", 'l': "label", 'm': "memory", 'n': "namespace",
	'p': "publish", 'P': "publish-all", 'q': "quiet", 't': "tty", 'u': "user", 'v': "volume", 'w': "workdir",
}

// flag is one that somebody typed.
type flag struct {
	name  string // in full
	value string // "" for a switch
	args  []string
}

func newFlag(name, value string) flag { return flag{name, value, []string{"--" + name, value}} }

func newLabel(key, value string) flag { return newFlag("label", key+"="+value) }

// Run is a command line of `nerdctl run`.
type Run struct {
	flags   []flag
	command []string // the image's name and what follows
	// NoIptables: nerdctl refuses each --publish, because it looks for conflicts with iptables.
	NoIptables bool
}

// ParseRun reads what stands behind `nerdctl run`.
func ParseRun(args []string) (Run, error) {
	var r Run
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			r.command = args[i+1:]
			return r, nil
		}
		if len(arg) < 2 || arg[0] != '-' {
			r.command = args[i:]
			return r, nil
		}
		found, open := split(arg)
		if open {
			if i+1 == len(args) {
				return r, fmt.Errorf("%s needs a value", arg)
			}
			i++
			last := &found[len(found)-1]
			last.value, last.args = args[i], append(last.args, args[i])
		}
		r.flags = append(r.flags, found...)
	}
	return r, nil
}

// split reads one argument: a long flag, or letters of which the last may have a value. open:
// the value is the next argument.
func split(arg string) (found []flag, open bool) {
	if name, ok := strings.CutPrefix(arg, "--"); ok {
		name, value, given := strings.Cut(name, "=")
		return []flag{{name, value, []string{arg}}}, !given && !isSwitch(name)
	}
	for i := 1; i < len(arg); i++ {
		name := short[arg[i]]
		if name == "" {
			name = arg[i : i+1]
		}
		if slices.Contains(switches, name) && (i+1 == len(arg) || arg[i+1] != '=') {
			found = append(found, flag{name: name, args: []string{"-" + arg[i:i+1]}})
			continue
		}
		value := strings.TrimPrefix(arg[i+1:], "=")
		return append(found, flag{name, value, []string{"-" + arg[i:]}}), i+1 == len(arg)
	}
	return found, false
}

// values returns what was given for a flag, in order.
func (r Run) values(names ...string) (out []string) {
	for _, f := range r.flags {
		if slices.Contains(names, f.name) {
			out = append(out, f.value)
		}
	}
	return out
}

// last returns the value that counts of a flag that may be repeated, "" for none.
func (r Run) last(names ...string) string {
	if values := r.values(names...); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// enabled reports whether a switch is on. nerdctl refuses a value that is no boolean.
func (r Run) enabled(name string) bool {
	on, err := strconv.ParseBool(r.last(name))
	return len(r.values(name)) > 0 && (on || err != nil)
}

// without returns the other flags.
func (r Run) without(names ...string) []flag {
	return slices.DeleteFunc(slices.Clone(r.flags), func(f flag) bool { return slices.Contains(names, f.name) })
}

// Image is the name of the image; "": none was given.
func (r Run) Image() string {
	if len(r.command) == 0 {
		return ""
	}
	return r.command[0]
}

// Help reports whether nothing but an explanation is asked for.
func (r Run) Help() bool { return len(r.values("help")) > 0 }

// Detached reports whether nerdctl ends when the container has started.
func (r Run) Detached() bool { return r.enabled("detach") }

// CIDFile returns the file to which the user has nerdctl write the container's ID, "" for none.
func (r Run) CIDFile() string { return r.last("cidfile") }

// Global returns nerdctl's own flags among those of run, for further commands about the container.
func (r Run) Global() (args []string) {
	for _, f := range r.flags {
		if !slices.Contains(globals, f.name) {
			continue
		}
		if arg := "--" + f.name; f.value == "" && slices.Contains(switches, f.name) {
			args = append(args, arg)
		} else {
			args = append(args, arg+"="+f.value)
		}
	}
	return args
}
