// Package dockernet owns the Docker networks of a node that belong to Stellar networks. No other code creates,
// converts or removes them.
//
// A plain network is one that the user or compose has created. A managed network is one that the agent has created
// with addresses of a Stellar network. Docker cannot change a subnet, so a conversion in either direction stops the
// containers, replaces the network, connects the containers, and starts them again.
//
// Two pure functions make all decisions. decide compares a request with Docker's state, and returns the replacement
// that the request needs. conversion.next compares a conversion with Docker's state, and returns the next steps. The
// Keeper saves a conversion before its first step, so the conversion continues after a crash of the agent or of
// dockerd, and does not depend on the command that requested it.
package dockernet
