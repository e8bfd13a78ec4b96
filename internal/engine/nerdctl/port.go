package nerdctl

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/engine/compose"
)

// portRange is a port mapping that covers consecutive ports.
type portRange struct {
	compose.PortConfig
	count int // the number of consecutive ports; 0 means 1
}

// String formats the mapping in compose's short syntax, such as 8080:80/tcp.
func (p portRange) String() string {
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

// hostPort returns the first fixed host port, or 0 if the host port is chosen dynamically.
func (p portRange) hostPort() int {
	port, _ := strconv.Atoi(p.Published) // A range or an empty string yields 0.
	return port
}

// planPorts copies the service's port mappings into Stellar's publish label. For `compose run`, the compose file's ports are
// used only with --service-ports.
func (s *service) planPorts(run *oneOff) {
	if run != nil && !run.ServicePorts {
		s.Unset(labels.Publish)
		if len(run.Publish) > 0 {
			s.Labels[labels.Publish], s.Mappings = strings.Join(run.Publish, ","), run.Publish
		}
		return
	}
	var all, needed []string
	for _, p := range mergeRanges(s.publishable()) {
		mapping := p.String()
		s.Mappings = append(s.Mappings, mapping)
		if p.hostPort() != 0 {
			s.needPorts(mapping)
		}
		all = append(all, mapping)
		if needsLabel(mapping) {
			needed = append(needed, mapping)
		} else {
			s.ports = append(s.ports, mapping)
		}
	}
	s.Mappings = append(s.Mappings, s.Setting(labels.Publish))
	s.unlabelled = !fitsLabel(s.Mappings)
	if s.unlabelled {
		all = needed
	}
	s.Extend(labels.Publish, all)
	if own, err := publish.Parse(s.Setting(labels.Publish)); err == nil { // checkLabels reports an invalid label.
		s.Fixed = append(s.Fixed, own...)
	}
}

func (s *service) needPorts(mapping string) {
	ports, err := publish.Parse(mapping)
	if err != nil {
		s.Fail("%w", err)
	}
	s.Fixed = append(s.Fixed, ports...)
}

// publishable returns the ports that Stellar can publish, normalised.
func (s *service) publishable() (ports []portRange) {
	reachable := slices.ContainsFunc(s.Networks, func(n *compose.Network) bool { return !n.Internal })
	for _, config := range s.Config.Ports {
		p := portRange{PortConfig: config}
		p.Protocol = strings.ToLower(cmp.Or(p.Protocol, "tcp"))
		if p.Published == "0" {
			p.Published = ""
		}
		switch {
		case !reachable:
			s.Ignore("the port %s: all its networks are internal", p)
		case p.Protocol != "tcp" && p.Protocol != "udp":
			s.Fail("port %s: only tcp and udp can be published; remove it, or pass --engine docker", p)
		default:
			ports = append(ports, p)
		}
	}
	return ports
}

// mergeRanges merges consecutive ports into ranges, so that the label stays short.
func mergeRanges(ports []portRange) (merged []portRange) {
	slices.SortStableFunc(ports, func(a, b portRange) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.HostIP, b.HostIP), cmp.Compare(a.hostPort(), b.hostPort()),
			cmp.Compare(a.Published, b.Published), cmp.Compare(a.Target, b.Target))
	})
	for _, p := range ports {
		if len(merged) > 0 {
			last := &merged[len(merged)-1]
			bothDynamic := p.Published == "" && last.Published == ""
			isNextHostPort := last.hostPort() != 0 && p.hostPort() == last.hostPort()+last.count
			follows := bothDynamic || isNextHostPort
			sameBinding := p.Protocol == last.Protocol && p.HostIP == last.HostIP
			isNextTarget := p.Target == last.Target+last.count
			if follows && sameBinding && isNextTarget {
				last.count++
				continue
			}
		}
		p.count = 1
		merged = append(merged, p)
	}
	return merged
}
