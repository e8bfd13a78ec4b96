package zone

import (
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// A node tells the cluster some facts about a container by adding marks to LeaseNames.Secondary. A mark is not a valid
// DNS name, so every release leaves it out of the zone. A replicated field would raise the level of each cluster that
// has a connected network, and could not be written while the cluster has an older member.
const (
	markConnected      = "@connected"
	markServiceByLabel = "@label"
	markComposeService = "@service=" // followed by the name
)

// Marks holds the facts that tell a container's replicas from its namesakes, besides its project and service.
type Marks struct {
	Connected      bool `json:"connected,omitempty"`      // the container is in a connected Docker network
	ServiceByLabel bool `json:"serviceByLabel,omitempty"` // its service is the value of the label stellar.io/service
	// ComposeService is the compose service that this label has replaced. Docker keeps it among the aliases.
	ComposeService string `json:"composeService,omitempty"`
}

// AddTo returns the names with the marks. It drops the last secondary names if the list has no room for the marks.
func (m Marks) AddTo(names ipam.LeaseNames) ipam.LeaseNames {
	var list []string
	if m.Connected {
		list = append(list, markConnected)
	}
	if m.ServiceByLabel {
		list = append(list, markServiceByLabel)
	}
	if name := strings.ToLower(m.ComposeService); ValidName(name) {
		list = append(list, markComposeService+name)
	}
	if len(list) == 0 {
		return names
	}
	list = append(list, ipam.SplitNames(names.Secondary)...)
	for len(strings.Join(list, ",")) > ipam.MaxNameList {
		list = list[:len(list)-1]
	}
	names.Secondary = strings.Join(list, ",")
	return names
}

func marksOf(names ipam.LeaseNames) Marks {
	list := ipam.SplitNames(names.Secondary)
	m := Marks{Connected: slices.Contains(list, markConnected), ServiceByLabel: slices.Contains(list, markServiceByLabel)}
	for _, item := range list {
		if name, isMark := strings.CutPrefix(item, markComposeService); isMark {
			m.ComposeService = name
		}
	}
	return m
}
