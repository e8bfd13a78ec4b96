package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// OverrideVerb is Stellar's own verb, which saves the override for Docker.
const OverrideVerb = "override"

// OwnFlagsHelp describes the flags that Stellar adds with both engines.
const OwnFlagsHelp = "      --join      up, create, run: join a project of another machine; needed once\n" +
	"      --engine    docker or nerdctl (default: $STELLAR_ENGINE, or the one that has the project)\n"

// Line is what follows `stellar compose`, as one engine reads it.
type Line struct {
	Verb  string
	Args  []string // services, or for `run` and `exec` a service and its command
	Flags []Flag
	// Rest is all that follows the verb, as it was typed, but for Stellar's own flags.
	Rest   []string
	Dashes bool // -- stood before Args
	// Exclusive is set by an engine if the other engine lacks one of the flags.
	Exclusive bool
}

// Flag is one flag of a Line.
type Flag struct {
	Name      string // the long one, if it is known
	Value     string // "true" for a bare switch
	Known     bool   // the table lists it
	Switch    bool   // the table gives it no value
	Bare      bool   // it was typed without a value
	Short     bool   // it was typed as a letter
	AfterVerb bool
	Typed     []string // the arguments; of a group of letters, only the last flag has them
}

// Own reports whether the flag is Stellar's, with either engine.
func (f Flag) Own() bool { return f.Name == "engine" || f.Name == "join" }

// FlagTable returns an engine's flags after a verb, which is "" before it. long says that the flag at hand is
// no letter. Each entry is NAME, then /LETTER if there is a short form, then = if a value follows. A flag
// that is not listed is a switch.
type FlagTable func(verb string, long bool) string

// ParseLine returns an error only for a flag that lacks its value.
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

// parseFlag adds the long flag or the group of letters in args[0].
func (l *Line) parseFlag(args []string, table string) error {
	for text, long := strings.CutPrefix(args[0][1:], "-"); ; {
		name, value, given := strings.Cut(text, "=")
		if !long {
			name, value, given = text[:1], strings.TrimPrefix(text[1:], "="), strings.HasPrefix(text[1:], "=")
		}
		full, valued := Lookup(table, name, !long)
		f := Flag{Name: cmp.Or(full, name), Value: value, Known: full != "", Switch: !valued, Short: !long, AfterVerb: l.Verb != "", Typed: args[:1]}
		switch text = ""; {
		case given || valued && value != "":
		case !valued:
			text, f.Value, f.Bare = value, "true", true // more letters may follow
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

// Lookup finds a flag in a FlagTable's result by its name or letter. long is "" if it is not listed.
func Lookup(table, name string, letter bool) (long string, valued bool) {
	for entry := range strings.FieldsSeq(table) {
		entry, valued := strings.CutSuffix(entry, "=")
		if long, short, _ := strings.Cut(entry, "/"); letter && short == name || !letter && long == name {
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

// Value returns the last value of a flag, "" without one.
func (l *Line) Value(name string) string {
	if values := l.Values(name); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// Switch reports whether a switch is on.
func (l *Line) Switch(name string) bool {
	on, _ := strconv.ParseBool(l.Value(name)) // false for a bad value, which the engine reports
	return on
}

// Creates reports whether the verb may create containers.
func (l *Line) Creates() bool {
	return slices.Contains([]string{"up", "create", "run", "scale", "watch"}, l.Verb)
}

// Services returns the services that the command line names.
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

// OneOff is what `compose run` changes in a plan.
type OneOff struct {
	Service      string
	Name         string // of its container; with Docker it may be empty
	ServicePorts bool   // publish the file's ports
	UseAliases   bool   // it has the service's names
}

// OneOff returns what `run` asks for, nil for other verbs.
func (l *Line) OneOff() *OneOff {
	if l.Verb != "run" || len(l.Args) == 0 {
		return nil
	}
	return &OneOff{Service: l.Args[0], Name: l.Value("name"), ServicePorts: l.Switch("service-ports"), UseAliases: l.Switch("use-aliases")}
}
