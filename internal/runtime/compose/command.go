package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/publish"
)

// Flags in these tables are NAME, then /LETTER if there is a short form, then = if a value
// follows. A flag that is not listed passes through as a switch.
const (
	// globalFlags are nerdctl's own. Their letters are valid before the verb only.
	globalFlags = "address/a= host/H= namespace/n= bridge-ip= cdi-spec-dirs= cgroup-manager= cni-netconfpath= cni-path= data-root= " +
		"host-gateway-ip= hosts-dir= log-file= snapshotter= storage-driver= userns-remap= " +
		"debug debug-full experimental insecure-registry kube-hide-dupe selinux-enabled"
	// projectFlags are those of `nerdctl compose`, and Stellar's --join and --engine.
	projectFlags = "project-name/p= file= env-file= profile= project-directory= ipfs-address= help/h join engine="
)

// verbFlags has each verb's flags of nerdctl that take a value or that Stellar reads.
var verbFlags = map[string]string{
	"build": "build-arg= progress=", "config": "hash=", "cp": "index=", "create": "pull=", "down": "volumes/v",
	"exec": "env/e= index= user/u= workdir/w=", "images": "format=", "kill": "signal/s=", "logs": "tail/n=",
	"pause": "", "port": "index= protocol=", "ps": "filter= format= status=", "pull": "", "push": "",
	"restart": "", "rm": "", "start": "", "stop": "timeout/t=", "top": "", "unpause": "",
	"run": "pull=", "up": "pull=", "version": "format/f=",
}

// ownFlags has each verb's flags that Stellar implements. nerdctl does not get them.
var ownFlags = map[string]string{
	"create": "join no-deps remove-orphans scale=", "down": "remove-orphans timeout/t=", "restart": "no-deps timeout/t=",
	"run": "join no-deps remove-orphans detach/d entrypoint= env/e= interactive/i label/l= name= no-TTY/T no-tty publish= rm " +
		"service-ports/P tty/t use-aliases user/u= volume/v= workdir/w=",
	"up": "join no-deps remove-orphans detach/d abort-on-container-exit exit-code-from= no-start renew-anon-volumes/V scale= timeout/t= wait wait-timeout=",
}

// option is one flag as it is passed on.
type option struct {
	name  string // the long one, if it is known
	value string // "true" for a bare switch
	text  string
}

// Command is a command line of `nerdctl compose`, with the flags that Stellar adds.
type Command struct {
	Verb string
	Args []string // services, or for `run` and `exec` a service and its command

	// What selects the project. The caller may replace them before it calls Argv.
	Files, Profiles    []string
	Directory, EnvFile string

	global, project, flags []option
	dashes                 bool // -- stood before Args
}

// ParseCommand reads what follows `stellar compose`.
func ParseCommand(args []string) (*Command, error) {
	c := &Command{}
	for len(args) > 0 {
		arg := args[0]
		switch args = args[1:]; {
		case arg == "--" && c.Verb != "":
			c.Args, c.dashes, args = append(c.Args, args...), true, nil
		case len(arg) > 1 && arg[0] == '-':
			var err error
			if args, err = c.parseFlag(arg, args); err != nil {
				return nil, err
			}
		case c.Verb == "":
			c.Verb = arg
		case c.Verb == "run" || c.Verb == "exec": // the rest is the container's command
			c.Args, args = append([]string{arg}, args...), nil
		default:
			c.Args = append(c.Args, arg)
		}
	}
	return c, nil
}

// lookup finds a flag by its name or letter.
func lookup(table, name string, letter bool) (long string, valued, ok bool) {
	for entry := range strings.FieldsSeq(table) {
		entry, valued := strings.CutSuffix(entry, "=")
		if long, short, _ := strings.Cut(entry, "/"); letter && short == name || !letter && long == name {
			return long, valued, true
		}
	}
	return "", false, false
}

// parseFlag reads a long flag or a group of letters, and returns the arguments that it leaves.
func (c *Command) parseFlag(arg string, rest []string) ([]string, error) {
	table := ownFlags[c.Verb] + " " + verbFlags[c.Verb] + " " + projectFlags
	text, isLong := strings.CutPrefix(arg[1:], "-")
	if c.Verb == "" || isLong {
		table += " file/f= " + globalFlags
	}
	for {
		name, value, given := strings.Cut(text, "=")
		typed := "--" + name
		if !isLong {
			name, value = text[:1], strings.TrimPrefix(text[1:], "=")
			typed, given = "-"+name, strings.HasPrefix(text[1:], "=")
		}
		long, valued, known := lookup(table, name, !isLong)
		if known {
			name, typed = long, "--"+long
		}
		if valued && !given && value == "" {
			if len(rest) == 0 {
				return nil, fmt.Errorf("%s needs a value", arg)
			}
			value, rest = rest[0], rest[1:]
		}
		if _, err := strconv.ParseBool(value); known && !valued && given && err != nil {
			return nil, fmt.Errorf("%s: %q is not true or false", typed, value)
		}
		if _, err := publish.Parse(value); c.Verb == "run" && name == "project-name" && !isLong && err == nil {
			name, typed = "publish", "--publish" // Docker's meaning of -p
		}
		if valued || given {
			c.add(option{name, value, typed + "=" + value})
			return rest, nil
		}
		c.add(option{name, "true", typed})
		if isLong || value == "" {
			return rest, nil
		}
		text = value // more letters
	}
}

func (c *Command) add(f option) {
	_, _, global := lookup(globalFlags, f.name, false)
	_, _, project := lookup(projectFlags, f.name, false)
	switch {
	case f.name == "engine":
	case f.name == "file":
		c.Files = append(c.Files, f.value)
	case f.name == "profile":
		c.Profiles = append(c.Profiles, f.value)
	case f.name == "project-directory":
		c.Directory = f.value
	case f.name == "env-file":
		c.EnvFile = f.value
	case global:
		c.global = append(c.global, f)
	case f.name != "help" && f.name != "join" && (project || c.Verb == ""):
		c.project = append(c.project, f)
	default:
		c.flags = append(c.flags, f)
	}
}

// Value returns the last value of a global flag or one of the verb, "" without one.
func (c *Command) Value(name string) string {
	values := append([]string{""}, c.Values(name)...)
	return values[len(values)-1]
}

// Values returns all values of a global flag or one of the verb.
func (c *Command) Values(name string) (values []string) {
	for _, f := range slices.Concat(c.global, c.flags) {
		if f.name == name {
			values = append(values, f.value)
		}
	}
	return values
}

// Services returns the services that the command line names.
func (c *Command) Services() []string {
	switch c.Verb {
	case "run", "exec", "port":
		return c.Args[:min(1, len(c.Args))]
	case "cp", "config":
		return nil
	}
	return c.Args
}

// Scale returns the replicas of --scale, by service.
func (c *Command) Scale() (map[string]int, error) {
	scale := map[string]int{}
	for _, text := range c.Values("scale") {
		service, number, _ := strings.Cut(text, "=")
		replicas, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("--scale %q is not SERVICE=NUMBER", text)
		}
		scale[service] = int(replicas)
	}
	return scale, nil
}

// Switch reports whether a global switch or one of the verb is on.
func (c *Command) Switch(name string) bool {
	on, _ := strconv.ParseBool(c.Value(name)) // false for a bad value, which nerdctl reports
	return on
}

// Known reports whether nerdctl has the verb.
func (c *Command) Known() bool {
	_, ok := verbFlags[c.Verb]
	return ok
}

// Creates reports whether the verb creates containers.
func (c *Command) Creates() bool { return c.Verb == "up" || c.Verb == "create" || c.Verb == "run" }

// Global returns nerdctl's global flags.
func (c *Command) Global() (args []string) {
	for _, f := range c.global {
		args = append(args, f.text)
	}
	return args
}

// Flags returns the verb's flags that are nerdctl's.
func (c *Command) Flags() (args []string) {
	for _, f := range c.flags {
		if _, _, own := lookup(ownFlags[c.Verb], f.name, false); !own {
			args = append(args, f.text)
		}
	}
	return args
}

// Argv returns nerdctl's arguments.
func (c *Command) Argv() []string {
	args := append(c.Compose(nil, c.Verb), c.Flags()...)
	if c.dashes {
		args = append(args, "--")
	}
	return append(args, c.Args...)
}

// Compose returns nerdctl's arguments for another verb on the project, with more files.
func (c *Command) Compose(files []string, verb ...string) []string {
	args := append(c.Global(), "compose")
	for _, f := range c.project {
		args = append(args, f.text)
	}
	add := func(name string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, "--"+name+"="+value)
			}
		}
	}
	add("project-directory", c.Directory)
	add("env-file", c.EnvFile)
	add("profile", c.Profiles...)
	for _, file := range slices.Concat(c.Files, files) {
		args = append(args, "--file="+file)
	}
	return append(args, verb...)
}

// Namespace returns the containerd namespace that nerdctl will use.
func (c *Command) Namespace(getenv func(string) string) string {
	return cmp.Or(c.Value("namespace"), ReadNerdctlConfig(getenv).Namespace)
}

// Address returns containerd's socket that nerdctl will use.
func (c *Command) Address(getenv func(string) string) string {
	return cmp.Or(c.Value("address"), c.Value("host"), ReadNerdctlConfig(getenv).Address)
}
