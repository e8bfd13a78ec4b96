// Package broken reads testdata/broken: set-ups that are broken, with the right cause
// of each, and healthy ones.
package broken

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/pelletier/go-toml/v2"
)

// List is the whole of it.
type List struct {
	Broken  []Setup `toml:"broken"`
	Healthy []Setup `toml:"healthy"`
}

// Setup is one set-up; testdata/broken/README.md says what the fields mean.
type Setup struct {
	Name       string            `toml:"name"`
	About      string            `toml:"about"`
	Sample     bool              `toml:"sample"` // `make test` applies the set-up.
	On         string            `toml:"on"`
	Stop       []string          `toml:"stop"`
	Pause      []string          `toml:"pause"`
	Containerd []string          `toml:"containerd"`
	Restart    []string          `toml:"restart"`
	Wrap       map[string]string `toml:"wrap"`
	Firewall   string            `toml:"firewall"` // ufw, firewalld, firewalld2 or netfilter-persistent, which the node of On gets
	Break      string            `toml:"break"`
	Setup      string            `toml:"setup"` // of a healthy one
	Undo       string            `toml:"undo"`
	At         string            `toml:"at"`
	Find       []string          `toml:"find"`
	MayMiss    string            `toml:"may-miss"` // the command of Find that need not name the cause
	Trace      []string          `toml:"trace"`
	Probe      bool              `toml:"probe"`
	Now        bool              `toml:"now"`   // the commands are typed at once
	Heals      bool              `toml:"heals"` // The agent's periodic audit repairs the fault.
	Code       string            `toml:"code"`
	Subject    string            `toml:"subject"`
	Bed        string            `toml:"bed"`
	Mode       string            `toml:"mode"` // of the bed's nodes: "", as they are without a configuration, or routed
	IPv6       bool              `toml:"ipv6"` // the bed has IPv6 on, and trace is given -6
	Containers int               `toml:"containers"`
	From       []string          `toml:"from"` // the sources of the recorded traces of a healthy set-up
	To         []string          `toml:"to"`   // the destinations of those traces

	Before       []Script `toml:"before"`        // of the Docker bed, which is still healthy afterwards
	NewDocker    bool     `toml:"new-docker"`    // the Docker bed runs Docker 28 or later, not Debian's
	PlainProject bool     `toml:"plain-project"` // the Docker bed's server also runs two containers outside Stellar
	Redial       int      `toml:"redial"`        // of the Docker bed: the home's next public address is 192.0.2.Redial
	Says         []string `toml:"says"`          // texts in the output of each command that names the cause
	Traffic      []Probe  `toml:"traffic"`       // what the user needs
	Closed       []Probe  `toml:"closed"`        // what no fix may open
	Passes       bool     `toml:"passes"`        // the fault does not stop Traffic
	ByHand       []Script `toml:"by-hand"`       // what a person does for a fix that is prose, or for the first step of a fix
	Afterwards   []Script `toml:"afterwards"`    // what a person does after the fix's commands
	Instead      string   `toml:"instead"`       // the destination that the fix tells the user to use instead
	Then         []string `toml:"then"`          // the codes of further causes, whose fixes are run next
	Prose        string   `toml:"prose"`         // why the fix is no command
	Remains      []string `toml:"remains"`       // the codes that check may still find after the fix
	Lasting      bool     `toml:"lasting"`       // The fix changes the cluster for good.
}

// IsHealthy reports whether the commands must find nothing in the set-up.
func (s Setup) IsHealthy() bool { return s.Code == "" }

// Script is a shell script, and the machine that runs it.
type Script struct {
	On  string `toml:"on"`
	Run string `toml:"run"`
}

// Values of Setup.Bed. The zero value stands for three nodes on a LAN.
const (
	SingleBed = "single"
	DockerBed = "docker"
)

// Load reads setups.toml and docker.toml in the directory, and fills in the defaults. An unknown field and an incomplete
// set-up are errors.
func Load(dir string) (List, error) {
	var all List
	for _, file := range []string{"setups.toml", "docker.toml"} {
		data, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return all, err
		}
		var l List
		if err := toml.NewDecoder(bytes.NewReader(data)).DisallowUnknownFields().Decode(&l); err != nil {
			return all, fmt.Errorf("%s: %w", file, err)
		}
		all.Broken, all.Healthy = append(all.Broken, l.Broken...), append(all.Healthy, l.Healthy...)
	}
	names := map[string]bool{}
	for _, list := range [][]Setup{all.Broken, all.Healthy} {
		for i := range list {
			s := &list[i]
			s.fillDefaults()
			if err := s.validate(); err != nil {
				return all, fmt.Errorf("set-up %q: %w", s.Name, err)
			}
			if names[s.Name] {
				return all, fmt.Errorf("two set-ups have the name %q", s.Name)
			}
			names[s.Name] = true
		}
	}
	for _, s := range all.Broken {
		if err := s.validateBroken(); err != nil {
			return all, fmt.Errorf("set-up %q: %w", s.Name, err)
		}
	}
	return all, nil
}

func (s *Setup) fillDefaults() {
	if s.At == "" {
		s.At = "a"
	}
	if s.Bed == DockerBed {
		return
	}
	if len(s.Trace) == 0 {
		s.Trace = []string{"a1", "b1"}
	}
	if len(s.Traffic) == 0 && len(s.Trace) == 2 {
		s.Traffic = []Probe{{From: s.Trace[0], To: s.Trace[1], Port: 80}}
	}
}

func (s *Setup) validate() error {
	switch {
	case s.Name == "" || s.About == "" || s.On == "":
		return errors.New("name, about and on are required")
	case len(s.Trace) != 2 && !slices.Equal(s.Find, []string{"check"}):
		return errors.New("trace needs a source and a destination")
	case len(s.Traffic) == 0:
		return errors.New("traffic is required")
	}
	return nil
}

func (s *Setup) validateBroken() error {
	isUnknown := func(command string) bool { return command != "check" && command != "trace" }
	switch {
	case s.Code == "" || s.Break == "":
		return errors.New("code and break are required")
	case len(s.Find) == 0 || slices.ContainsFunc(s.Find, isUnknown):
		return errors.New("find needs check, trace or both")
	case s.Prose != "" && len(s.ByHand) == 0:
		return errors.New("prose needs by-hand, which says what a person does instead of a command")
	}
	return nil
}
