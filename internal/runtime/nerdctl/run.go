// Package nerdctl knows the command line of `nerdctl run`: it finds the flags before the
// image's name, and makes what they ask for work with Stellar's networks. It is pure.
package nerdctl

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
)

// switches are the flags of `nerdctl run`, and nerdctl's own, that take no value. All others
// do, in the next argument unless it is in the same.
var switches = strings.Fields("detach help init interactive no-healthcheck oom-kill-disable privileged publish-all quiet read-only " +
	"rm rootfs sig-proxy tty debug debug-full experimental insecure-registry kube-hide-dupe")

// short are the names of the flags that have a letter, too.
var short = map[byte]string{
	'a': "attach", 'd': "detach", 'e': "env", 'h': "hostname", 'i': "interactive", 'l': "label", 'm': "memory", 'n': "namespace",
	'p': "publish", 'P': "publish-all", 'q': "quiet", 't': "tty", 'u': "user", 'v': "volume", 'w': "workdir",
}

// flag is one that somebody typed.
type flag struct {
	name  string // in full
	value string // "" for a switch
	args  []string
}

// Run is a command line of `nerdctl run`.
type Run struct {
	flags   []flag
	command []string // the image's name and what follows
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
		return []flag{{name, value, []string{arg}}}, !given && !slices.Contains(switches, name)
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

// Image is the name of the image; "": none was given.
func (r Run) Image() string {
	if len(r.command) == 0 {
		return ""
	}
	return r.command[0]
}

// Help reports whether nothing but an explanation is asked for.
func (r Run) Help() bool { return len(r.values("help")) > 0 }

// others reports whether a network is nerdctl's: its own three, the one that `stellar cni
// install` gives it, or another container's.
func others(network string) bool {
	return slices.Contains([]string{"host", "none", "bridge", "stellar"}, network) || strings.Contains(network, ":")
}

// networks divides what was given for --network.
func (r Run) networks() (ours string, theirs []string, err error) {
	for _, value := range r.values("network", "net") {
		for name := range strings.SplitSeq(value, ",") {
			switch {
			case others(name):
				theirs = append(theirs, name)
			case ours != "" && ours != name:
				return "", nil, fmt.Errorf("a container has one of Stellar's networks: type --network %s or --network %s", ours, name)
			default:
				ours = name
			}
		}
	}
	if ours == "" && len(theirs) == 0 {
		ours = "true" // the default network
	}
	return ours, theirs, nil
}

// Network returns the network of Stellar that the container is to join, "" for none.
func (r Run) Network() string {
	ours, _, _ := r.networks()
	return ours
}

// WithNetwork returns the arguments of `nerdctl run` by which the container gets Stellar's
// network. One of nerdctl's own is the user's choice: then they are as they were.
func (r Run) WithNetwork() ([]string, error) {
	ours, theirs, err := r.networks()
	if err != nil {
		return nil, err
	}
	if ours != "" || slices.Contains(theirs, "stellar") {
		r = r.withDNSPortLabel()
	}
	var out []string
	if ours != "" {
		if theirs == nil {
			theirs = []string{"none"}
		}
		// First, so that a label of the user's counts more.
		out = append(out, "--label", labels.Network+"="+ours, "--network", strings.Join(theirs, ","))
	}
	for _, f := range r.flags {
		if ours == "" || f.name != "network" && f.name != "net" {
			out = append(out, f.args...)
		}
	}
	return append(out, r.command...), nil
}
