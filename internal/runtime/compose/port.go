package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/runtime/nerdctl"
)

// portConfig is one item of `ports`. nerdctl has expanded ranges of container ports.
type portConfig struct {
	HostIP    string `yaml:"host_ip"`
	Published string `yaml:"published"` // a port, a range to pick one from, or empty for any
	Target    int    `yaml:"target"`
	Protocol  string `yaml:"protocol"`

	count int // of consecutive targets, and of host ports if it has one; 0 means 1
}

// String is the short syntax.
func (p portConfig) String() string {
	text := fmt.Sprint(p.Target)
	if p.count > 1 {
		text += fmt.Sprintf("-%d", p.Target+p.count-1)
		if p.Published != "" {
			p.Published += fmt.Sprintf("-%d", p.hostPort()+p.count-1)
		}
	}
	if p.Published != "" || p.HostIP != "" {
		text = p.Published + ":" + text
	}
	if strings.Contains(p.HostIP, ":") {
		text = "[" + p.HostIP + "]:" + text
	} else if p.HostIP != "" {
		text = p.HostIP + ":" + text
	}
	return text + "/" + p.Protocol
}

// hostPort is 0 unless it has a fixed one.
func (p portConfig) hostPort() int {
	port, _ := strconv.Atoi(p.Published) // 0 for a range, or for none
	return port
}

// planPorts puts the ports into Stellar's label. `compose run` publishes none of the file's unless asked to.
func (s *service) planPorts(run *OneOff) {
	if run != nil && !run.ServicePorts {
		s.unset(labels.Publish)
		if len(run.Publish) > 0 {
			s.labels[labels.Publish], s.mappings = strings.Join(run.Publish, ","), run.Publish
		}
		return
	}
	var all, needed []string
	for _, p := range mergeRanges(s.publishable()) {
		mapping := p.String()
		s.mappings = append(s.mappings, mapping)
		if p.hostPort() != 0 {
			s.needPorts(mapping)
		}
		if all = append(all, mapping); nerdctl.NeedsLabel(mapping) {
			needed = append(needed, mapping)
		} else {
			s.ports = append(s.ports, mapping)
		}
	}
	s.mappings = append(s.mappings, s.setting(labels.Publish))
	if s.unlabelled = !nerdctl.FitsLabel(s.mappings); s.unlabelled {
		all = needed
	}
	s.extend(labels.Publish, all)
	if own, err := publish.Parse(s.setting(labels.Publish)); err == nil { // checkLabels reports a bad one
		s.fixed = append(s.fixed, own...)
	}
}

func (s *service) needPorts(mapping string) {
	ports, err := publish.Parse(mapping)
	if err != nil {
		s.fail("%w", err)
	}
	s.fixed = append(s.fixed, ports...)
}

// publishable returns the ports that Stellar can publish, normalised.
func (s *service) publishable() (ports []portConfig) {
	reachable := slices.ContainsFunc(s.networks, func(n *Network) bool { return !n.Internal })
	for _, p := range s.config.Ports {
		p.Protocol = strings.ToLower(cmp.Or(p.Protocol, "tcp"))
		if p.Published == "0" {
			p.Published = ""
		}
		switch {
		case !reachable:
			s.ignore("the port %s: all its networks are internal", p)
		case p.Protocol != "tcp" && p.Protocol != "udp":
			s.fail("port %s: only tcp and udp can be published; remove it, or pass --engine docker", p)
		default:
			ports = append(ports, p)
		}
	}
	return ports
}

// mergeRanges joins consecutive ports again, so that the label stays short.
func mergeRanges(ports []portConfig) (merged []portConfig) {
	slices.SortStableFunc(ports, func(a, b portConfig) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.HostIP, b.HostIP), cmp.Compare(a.hostPort(), b.hostPort()),
			cmp.Compare(a.Published, b.Published), cmp.Compare(a.Target, b.Target))
	})
	for _, p := range ports {
		if len(merged) > 0 {
			last := &merged[len(merged)-1]
			follows := p.Published == "" && last.Published == "" || last.hostPort() != 0 && p.hostPort() == last.hostPort()+last.count
			if follows && p.Protocol == last.Protocol && p.HostIP == last.HostIP && p.Target == last.Target+last.count {
				last.count++
				continue
			}
		}
		p.count = 1
		merged = append(merged, p)
	}
	return merged
}
