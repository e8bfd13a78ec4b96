package hint

import (
	"slices"
	"strings"
)

// Command is a suggested command whose text depends on the reader: on the init system, on the need for root, or on the
// machine where it must be typed. It is immutable.
type Command struct {
	steps   []step
	remote  bool   // the command is for a machine other than the one that prints it
	machine string // names that machine, as in "node b"; empty if the surrounding text names it
}

// step is one program call: either a shell line, or an action on a service.
type step struct {
	line    string
	action  action
	service string
	root    bool
}

// Run returns a command that needs no root privileges.
func Run(line string) Command { return Command{steps: []step{{line: line}}} }

// AsRoot returns a command that needs root privileges. Each line becomes a step. A line calls one program, because sudo
// covers neither a second program nor a redirection.
func AsRoot(lines ...string) Command {
	var c Command
	for _, line := range lines {
		c.steps = append(c.steps, step{line: line, root: true})
	}
	return c
}

// Then returns a command that runs next after c has succeeded, on the machine of c.
func (c Command) Then(next Command) Command {
	c.steps = slices.Concat(c.steps, next.steps)
	return c
}

// On returns the command for another machine, such as "node b" or "every node". Its text begins with "on node b: ".
func (c Command) On(machine string) Command {
	c.remote, c.machine = true, machine
	return c
}

// Elsewhere is like On, for a text that names the machine itself or that is read on another machine.
func (c Command) Elsewhere() Command { return c.On("") }

// String returns the text for the default reader, for a suggested fix that consists of the command.
func (c Command) String() string { return c.Format(Default(), "") }

// Quoted returns the text for the default reader in backquotes, for use within a sentence.
func (c Command) Quoted() string { return c.Format(Default(), "`") }

// Format returns the text of the command for a reader, with quote around the parts that the reader can paste. A step
// for which the init system has no command is described in words.
func (c Command) Format(r Reader, quote string) string {
	if c.remote {
		r = Reader{} // Neither the init system nor the user of another machine is known.
	}
	var parts, chain []string
	mustSayRoot := false
	endChain := func() {
		if len(chain) > 0 {
			parts = append(parts, quote+strings.Join(chain, " && ")+quote)
		}
		chain = nil
	}
	for _, s := range c.steps {
		line := s.commandLine(r.Init)
		switch {
		case line == "":
			endChain()
			parts = append(parts, s.description())
		case !s.root || r.Root:
			chain = append(chain, line)
		case r.Sudo != "":
			chain = append(chain, r.Sudo+" "+line)
		default:
			chain = append(chain, line)
			mustSayRoot = true
		}
	}
	endChain()
	return c.introduction(mustSayRoot) + strings.Join(parts, ", then ")
}

// introduction returns the words that say where, and as which user, to type the command.
func (c Command) introduction(mustSayRoot bool) string {
	switch {
	case c.machine != "" && mustSayRoot:
		return "on " + c.machine + ": as root, "
	case c.machine != "":
		return "on " + c.machine + ": "
	case mustSayRoot:
		return "as root, "
	}
	return ""
}
