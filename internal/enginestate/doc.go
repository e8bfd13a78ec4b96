// Package enginestate groups the packages that read what Docker and nerdctl record about their containers. The agent and
// the CLI both use them. They may import internal/base, and start no container.
//
// This package has no code. Start reading at package dockerstate.
package enginestate
