package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

func fromDiscoverySocket(s *api.DiscoverySocket) *stellarv1.DiscoverySocket {
	if s == nil {
		return nil
	}
	convert := func(c api.DiscoveredContainer) *stellarv1.DiscoveredContainer {
		return &stellarv1.DiscoveredContainer{Node: text(c.Node), Name: text(c.Name), State: text(c.State)}
	}
	return &stellarv1.DiscoverySocket{
		Path: text(s.Path), Containers: Each(s.Containers, convert), LeftOut: Each(s.LeftOut, convert), Problems: Each(s.Problems, text),
		Routes: Each(s.Routes, fromProxyRoute), Notes: Each(s.Notes, text),
	}
}

func toDiscoverySocket(m *stellarv1.DiscoverySocket) *api.DiscoverySocket {
	if m == nil {
		return nil
	}
	convert := func(c *stellarv1.DiscoveredContainer) api.DiscoveredContainer {
		return api.DiscoveredContainer{Node: c.GetNode(), Name: c.GetName(), State: c.GetState()}
	}
	return &api.DiscoverySocket{
		Path: m.GetPath(), Containers: Each(m.GetContainers(), convert), LeftOut: Each(m.GetLeftOut(), convert), Problems: m.GetProblems(),
		Routes: Each(m.GetRoutes(), toProxyRoute), Notes: m.GetNotes(),
	}
}
