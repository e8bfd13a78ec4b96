// Package dockernet manages the Docker networks that connect a node's containers to Stellar networks. No other code creates,
// converts or removes these Docker networks. The package runs in the agent. Start with keeper.go.
//
// The package uses four terms:
//   - A plain network is an ordinary Docker network, as the user or compose creates it.
//   - A managed network is a Docker network that the agent has created with Stellar addresses.
//   - A conversion creates, replaces or removes a managed network. It never replaces a plain network, whose addresses
//     may occur in firewall rules and settings. Release 28fd888c did that, so a record may hold the original network for
//     `stellar docker revert`.
//   - A connected network is an ordinary Docker network whose containers also get a Stellar interface. The agent
//     records its name, and never changes its settings. The connection is suspended, and attaches nothing, while the
//     Docker network and the Stellar network do not match. The agent creates such a network only if Docker lacks it: see
//     connect_missing.go and automatic.go.
//
// Docker cannot change a network's subnet. So a replacement stops the containers, replaces the network, and then
// reconnects and starts the containers.
//
// Two pure functions make all decisions, based on Docker's current state. The function decide chooses the network
// replacement for a request. The method conversion.next chooses the next steps of a conversion.
//
// The Keeper saves each conversion to disk before the first step. A conversion therefore continues if the agent or
// dockerd crashes, or if the requesting command exits.
package dockernet
