package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// OverrideVerb is the subcommand `stellar compose override`, which Docker and nerdctl do not have. It saves Stellar's
// settings in a compose override file for Docker.
const OverrideVerb = "override"

// OwnFlagsHelp describes the flags that Stellar adds with both engines.
const OwnFlagsHelp = "      --join      up, create, run: join a project of another machine; needed once\n" +
	"      --engine    docker or nerdctl (default: the one that has the project, else $STELLAR_ENGINE)\n" +
	"  -y, --yes       before COMMAND: answer yes to Stellar's questions, as a script must\n"

// YesFlag is the FlagTable entry of Stellar's --yes. An engine lists it only among the flags before the verb, because
// Docker's `up` has a --yes of its own, which agrees to delete volumes.
const YesFlag = "yes/y"

// Line holds the arguments of `stellar compose`, parsed with the flag table of one engine.
type Line struct {
	Verb  string
	Args  []string // the positional arguments: SERVICE… for most verbs, SERVICE COMMAND… for `run` and `exec`
	Flags []Flag
	// Rest holds the arguments after the verb exactly as typed, without Stellar's own flags.
	Rest   []string
	Dashes bool // the command line contains the separator "--"
	// Exclusive is set by an engine if the line uses a flag that the other engine does not support.
	Exclusive bool
}

// Flag is one flag of a Line.
type Flag struct {
	Name      string // the long name, or the name as typed if the flag is unknown
	Value     string // "true" for a boolean flag that was typed without a value
	Known     bool   // the engine's FlagTable lists the flag
	Switch    bool   // the flag is boolean: according to the FlagTable, it takes no value
	Bare      bool   // the flag was typed without a value
	Short     bool   // the flag was typed in its one-letter form
	AfterVerb bool
	Typed     []string // the arguments as typed; for a group such as -dt, only the last flag (t) holds them
}

// Own reports whether Stellar handles the flag itself, instead of passing it to the engine.
func (f Flag) Own() bool { return f.Name == "engine" || f.Name == "join" || f.IsYes() }

// IsYes reports whether the flag is Stellar's --yes. See YesFlag.
func (f Flag) IsYes() bool { return f.Name == "yes" && !f.AfterVerb }

// FlagTable returns the flags that an engine accepts after the given verb, or the global flags if the verb is "". The
// parameter `long` is true if the flag being parsed begins with "--".
//
// The result is a space-separated list such as "detach/d timeout/t= pull=". A "/" introduces the short form, and "="
// marks a flag that takes a value. An unlisted flag is treated as boolean.
type FlagTable func(verb string, long bool) string

// ParseLine parses the arguments of `stellar compose`. It fails only if a flag lacks its value.
func ParseLine(args []string, table FlagTable) (*Line, error) {
	l := &Line{}
	for len(args) > 0 {
		n, passed := 1, l.Verb != ""
		switch arg := args[0]; {
		case arg == "--" && l.Verb != "":
			l.Args, l.Dashes, n = append(l.Args, args[1:]...), true, len(args)
		case len(arg) > 1 && arg[0] == '-':
			if err := l.parseFlag(args, table(l.Verb, arg[1] == '-')); err != nil {
				return nil, err
			}
			last := l.Flags[len(l.Flags)-1]
			n, passed = len(last.Typed), passed && !last.Own()
		case l.Verb == "":
			l.Verb = arg
		case l.Verb == "run" || l.Verb == "exec": // the rest is the container's command
			l.Args, n = args, len(args)
		default:
			l.Args = append(l.Args, arg)
		}
		if passed {
			l.Rest = append(l.Rest, args[:n]...)
		}
		args = args[n:]
	}
	return l, nil
}

// parseFlag parses args[0], which is a long flag or a group of short flags, and appends the result to l.Flags.
func (l *Line) parseFlag(args []string, table string) error {
	for text, long := strings.CutPrefix(args[0][1:], "-"); ; {
		name, value, given := strings.Cut(text, "=")
		if !long {
			name, value, given = text[:1], strings.TrimPrefix(text[1:], "="), strings.HasPrefix(text[1:], "=")
		}
		full, valued := Lookup(table, name, !long)
		f := Flag{Name: cmp.Or(full, name), Value: value, Known: full != "", Switch: !valued, Short: !long, AfterVerb: l.Verb != "", Typed: args[:1]}
		hasAttachedValue := valued && value != ""
		text = ""
		switch {
		case given || hasAttachedValue:
		case !valued:
			text, f.Value, f.Bare = value, "true", true // More short flags may follow in the same argument.
		case len(args) == 1:
			return fmt.Errorf("%s needs a value", args[0])
		default:
			f.Value, f.Typed = args[1], args[:2]
		}
		if text == "" {
			l.Flags = append(l.Flags, f)
			return nil
		}
		f.Typed = nil
		l.Flags = append(l.Flags, f)
	}
}

// Lookup finds a flag in a table that a FlagTable function returned. If `letter` is true, Lookup searches the
// one-letter names instead of the long names. It returns the flag's long name and whether the flag takes a value. The
// long name is "" if the flag is not listed.
func Lookup(table, name string, letter bool) (long string, valued bool) {
	for entry := range strings.FieldsSeq(table) {
		entry, valued := strings.CutSuffix(entry, "=")
		long, short, _ := strings.Cut(entry, "/")
		matchesShort := letter && short == name
		matchesLong := !letter && long == name
		if matchesShort || matchesLong {
			return long, valued
		}
	}
	return "", false
}

// Values returns all values of a flag.
func (l *Line) Values(name string) (values []string) {
	for _, f := range l.Flags {
		if f.Name == name {
			values = append(values, f.Value)
		}
	}
	return values
}

// Value returns the last value of a flag, or "" if the flag is absent.
func (l *Line) Value(name string) string {
	if values := l.Values(name); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// Switch reports whether the named boolean flag is true.
func (l *Line) Switch(name string) bool {
	on, _ := strconv.ParseBool(l.Value(name)) // An invalid value counts as false. Docker or nerdctl reports the error.
	return on
}

// Yes reports whether the user has answered Stellar's questions in advance. Docker's --yes after the verb does not count.
func (l *Line) Yes() (yes bool) {
	for _, f := range l.Flags {
		if f.IsYes() {
			yes, _ = strconv.ParseBool(f.Value) // An invalid value counts as no.
		}
	}
	return yes
}

// Creates reports whether the verb may create containers.
func (l *Line) Creates() bool {
	return slices.Contains([]string{"up", "create", "run", "scale", "watch"}, l.Verb)
}

// Detaches reports whether the command is an `up` that exits once the containers run.
func (l *Line) Detaches() bool {
	hasDetachFlag := l.Switch("detach") || l.Switch("wait")
	return l.Verb == "up" && hasDetachFlag
}

// Services returns the service names given on the command line.
func (l *Line) Services() (names []string) {
	switch l.Verb {
	case "run", "exec", "port":
		return l.Args[:min(1, len(l.Args))]
	case "cp", "config":
		return nil
	case "scale":
		for _, arg := range l.Args {
			name, _, _ := strings.Cut(arg, "=")
			names = append(names, name)
		}
		return names
	}
	return l.Args
}

// OneOff describes the one-off container that `compose run` creates.
type OneOff struct {
	Service      string
	Name         string // the container's name; may be empty with Docker
	ServicePorts bool   // publish the service's ports from the compose file
	UseAliases   bool   // give the container the service's DNS names
}

// OneOff returns the options of `compose run`, or nil if the verb is not `run` or no service is named.
func (l *Line) OneOff() *OneOff {
	if l.Verb != "run" || len(l.Args) == 0 {
		return nil
	}
	return &OneOff{Service: l.Args[0], Name: l.Value("name"), ServicePorts: l.Switch("service-ports"), UseAliases: l.Switch("use-aliases")}
}

// Scale returns the replica counts from --scale, keyed by service name.
func (l *Line) Scale() (map[string]int, error) {
	scale := map[string]int{}
	for _, text := range l.Values("scale") {
		service, number, _ := strings.Cut(text, "=")
		replicas, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("--scale %q is not SERVICE=NUMBER", text)
		}
		scale[service] = int(replicas)
	}
	return scale, nil
}
