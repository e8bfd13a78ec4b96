// Package runline parses the command line of `nerdctl run` and `docker run`, which have the same syntax. It finds the flags
// before the image's name, and translates them into Stellar's labels. It runs in the CLI and does no I/O. Start with run.go.
package runline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// switches lists the boolean flags of `nerdctl run`, including global flags. Every other flag is assumed to take a value.
var switches = strings.Fields("detach help init interactive no-healthcheck oom-kill-disable privileged publish-all quiet read-only " +
	"rm rootfs sig-proxy tty debug debug-full experimental insecure-registry kube-hide-dupe selinux-enabled version")

// isSwitch reports whether a flag of either engine takes no value.
func isSwitch(name string) bool {
	return slices.Contains(switches, name) || name == "disable-content-trust" || name == "use-api-socket"
}

// globals lists nerdctl's global flags.
var globals = strings.Fields("address host bridge-ip cdi-spec-dirs cgroup-manager cni-netconfpath cni-path data-root debug debug-full experimental " +
	"host-gateway-ip hosts-dir insecure-registry kube-hide-dupe log-file namespace selinux-enabled snapshotter storage-driver userns-remap")

// short maps one-letter flags to their long names.
var short = map[byte]string{
	'a': "attach", 'd': "detach", 'e': "env", 'h': "hostname", 'H': "address", 'i': "interactive", 'l': "label", 'm': "memory", 'n': "namespace",
	'p': "publish", 'P': "publish-all", 'q': "quiet", 't': "tty", 'u': "user", 'v': "volume", 'w': "workdir",
}

// Flag is a parsed command-line flag.
type Flag struct {
	Name  string   // the long name
	Value string   // "" for a boolean flag without a value
	Args  []string // the arguments as typed
}

// NewFlag returns the flag "--name value".
func NewFlag(name, value string) Flag { return Flag{name, value, []string{"--" + name, value}} }

// NewLabel returns the flag "--label key=value".
func NewLabel(key, value string) Flag { return NewFlag("label", key+"="+value) }

// Line is a command line of `nerdctl run`.
type Line struct {
	Flags   []Flag
	Command []string // the image name, followed by the container's command
}

// Parse parses the arguments of `nerdctl run` or `docker run`.
func Parse(args []string) (Line, error) {
	var r Line
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			r.Command = args[i+1:]
			return r, nil
		}
		if len(arg) < 2 || arg[0] != '-' {
			r.Command = args[i:]
			return r, nil
		}
		found, open := split(arg)
		if open {
			if i+1 == len(args) {
				return r, fmt.Errorf("%s needs a value", arg)
			}
			i++
			last := &found[len(found)-1]
			last.Value, last.Args = args[i], append(last.Args, args[i])
		}
		r.Flags = append(r.Flags, found...)
	}
	return r, nil
}

// split parses a long flag or a group of short flags. open is true if the last flag takes its value from the next argument.
func split(arg string) (found []Flag, open bool) {
	if name, ok := strings.CutPrefix(arg, "--"); ok {
		name, value, given := strings.Cut(name, "=")
		return []Flag{{name, value, []string{arg}}}, !given && !isSwitch(name)
	}
	for i := 1; i < len(arg); i++ {
		name := short[arg[i]]
		if name == "" {
			name = arg[i : i+1]
		}
		if slices.Contains(switches, name) && (i+1 == len(arg) || arg[i+1] != '=') {
			found = append(found, Flag{Name: name, Args: []string{"-" + arg[i:i+1]}})
			continue
		}
		value := strings.TrimPrefix(arg[i+1:], "=")
		return append(found, Flag{name, value, []string{"-" + arg[i:]}}), i+1 == len(arg)
	}
	return found, false
}

// Values returns all values of the named flags, in order.
func (r Line) Values(names ...string) (out []string) {
	for _, f := range r.Flags {
		if slices.Contains(names, f.Name) {
			out = append(out, f.Value)
		}
	}
	return out
}

// Last returns the last value of the named flags, or "" if they are absent.
func (r Line) Last(names ...string) string {
	if values := r.Values(names...); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// enabled reports whether a boolean flag is set. An invalid value counts as true, and is left for nerdctl to reject.
func (r Line) enabled(name string) bool {
	on, err := strconv.ParseBool(r.Last(name))
	return len(r.Values(name)) > 0 && (on || err != nil)
}

// Without returns a copy of r.Flags without the named flags.
func (r Line) Without(names ...string) []Flag {
	return slices.DeleteFunc(slices.Clone(r.Flags), func(f Flag) bool { return slices.Contains(names, f.Name) })
}

// Image returns the image name, or "" if none was given.
func (r Line) Image() string {
	if len(r.Command) == 0 {
		return ""
	}
	return r.Command[0]
}

// Help reports whether --help was given.
func (r Line) Help() bool { return len(r.Values("help")) > 0 }

// Detached reports whether --detach is set.
func (r Line) Detached() bool { return r.enabled("detach") }

// CIDFile returns the value of --cidfile, or "".
func (r Line) CIDFile() string { return r.Last("cidfile") }

// IsGlobal reports whether f is one of nerdctl's global flags.
func (f Flag) IsGlobal() bool { return slices.Contains(globals, f.Name) }

// Global returns the global flags on the command line, for use in further nerdctl commands about the same container.
func (r Line) Global() (args []string) {
	for _, f := range r.Flags {
		if !f.IsGlobal() {
			continue
		}
		if arg := "--" + f.Name; f.Value == "" && slices.Contains(switches, f.Name) {
			args = append(args, arg)
		} else {
			args = append(args, arg+"="+f.Value)
		}
	}
	return args
}
