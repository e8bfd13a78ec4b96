package api

// PlannedContainer describes a container that a command is about to add to a network on this node.
type PlannedContainer struct {
	Network string
	// Project and Service are empty unless compose creates the container.
	Project, Service string
	ServiceLabel     string   // the value of the label stellar.io/service
	Names            []string // the container's name, and then its other DNS names in Network
	Connected        bool     // the container joins Network through a connected Docker network
	Split            bool     // Project is on several machines once the command has run
}
