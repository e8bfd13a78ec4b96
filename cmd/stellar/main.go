// Command stellar is the agent and the command line of Stellar. `stellar agent`
// runs the agent; every other command calls it over its local socket. There is
// one file per noun; the agent's parts are wired in internal/node.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"stellar.io/stellar/internal/base/hint"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks, the second one kills.
	context.AfterFunc(ctx, stop)
	hint.SetDefault(hint.ThisUser())
	a := &app{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, getenv: os.Getenv}
	code := a.main(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}
