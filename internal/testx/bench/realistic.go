package bench

// Parts of the names of the rows in section Realistic: the measures, the paths and the sides.
const (
	smallPackets = "Realistic: small packets"
	tcpStream    = "Realistic: TCP throughput"
	roundTrips   = "Realistic: request and reply"
	connections  = "Realistic: new connections"

	twoNodes = ", across two nodes"
	oneNode  = ", on one node"

	named     = ": in a named network"
	bridged   = ": in default, on the bridge"
	plugins   = ": CNI's plugins"
	toPlugins = " / CNI's plugins"
	andVXLAN  = " and VXLAN"
)

var realisticMeasures = []string{smallPackets, tcpStream, roundTrips, connections}

// onBothPaths returns the names of a ratio for each measure, on one node and across two.
func onBothPaths(ratio string) (names []string) {
	for _, measure := range realisticMeasures {
		names = append(names, measure+oneNode+ratio, measure+twoNodes+ratio)
	}
	return names
}

// againstPlugins returns the names of the ratios to CNI's plugins on one path: four measures each in a named network and in
// the network default. overlay ends the name of the plugins' side.
func againstPlugins(path, overlay string) (names []string) {
	for _, measure := range realisticMeasures {
		names = append(names, measure+path+named+toPlugins+overlay, measure+path+bridged+toPlugins+overlay)
	}
	return names
}

// across compares containers of two realistic nodes with CNI's plugins, over static routes and over a VXLAN.
func across(label, measure, chart string) figure {
	source := measure + twoNodes
	return figure{label: label + ", between two nodes", source: source + named, chart: chart,
		beside: []baseline{{"CNI", source + plugins}, {"CNI + VXLAN", source + plugins + andVXLAN}}}
}

// local is across for one node.
func local(measure string) figure {
	source := measure + oneNode
	return figure{label: "the same on one node", source: source + named, beside: []baseline{{"CNI", source + plugins}}}
}
