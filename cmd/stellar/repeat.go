package main

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// catchUpTimeout leaves most of callTimeout to the change that follows catchUp.
const catchUpTimeout = 3 * time.Second

// catchUp waits until the agent's replica has every committed change, and reports whether it has them.
//
// A command reads the state before its change to find out whether it only repeats an earlier command. Without a current
// replica, the command reports a change. The errors are left to the change itself, which has the better hints.
func catchUp(ctx context.Context, cl *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := cl.Linearizable().Nodes(ctx)
	return err == nil
}

// unchangedPrefix begins the line with which a repeated command says so.
const unchangedPrefix = "nothing changed: "

// noteUnchanged tells the user that a command has found its result in place. state describes that result.
func noteUnchanged(stderr io.Writer, state string) {
	fmt.Fprintln(stderr, unchangedPrefix+printable(state))
}

// earlierNetworks holds the networks and grants before a command's change. It is empty if they are unknown.
type earlierNetworks struct {
	networks []api.Network
	grants   []api.NetworkGrant
}

func readEarlierNetworks(ctx context.Context, cl *client.Client) earlierNetworks {
	if !catchUp(ctx, cl) {
		return earlierNetworks{}
	}
	networks, grants, err := cl.Networks(ctx)
	if err != nil {
		return earlierNetworks{}
	}
	return earlierNetworks{networks: networks, grants: grants}
}

// hasNetwork reports whether the network existed with the same settings, and on as many nodes.
func (e earlierNetworks) hasNetwork(now api.Network) bool {
	return slices.ContainsFunc(e.networks, func(earlier api.Network) bool {
		earlier.Used = now.Used // Containers start and stop meanwhile.
		return reflect.DeepEqual(earlier, now)
	})
}

// changedNetwork is the JSON of `network create` and `network allow`.
type changedNetwork struct {
	api.NetworkDetail
	Changed bool `json:"changed"`
}

// readEarlierSettings returns the settings before a command's change, or nil if they are unknown.
func readEarlierSettings(ctx context.Context, cl *client.Client) []api.Setting {
	if !catchUp(ctx, cl) {
		return nil
	}
	settings, err := cl.Settings(ctx)
	if err != nil {
		return nil
	}
	return settings
}

// isSameSetting reports whether both lists have the key, with the same value.
func isSameSetting(earlier, now []api.Setting, key string) bool {
	hasKey := func(s api.Setting) bool { return s.Key == key }
	i, j := slices.IndexFunc(earlier, hasKey), slices.IndexFunc(now, hasKey)
	if i < 0 || j < 0 {
		return false
	}
	return earlier[i].Value == now[j].Value && earlier[i].Override == now[j].Override && earlier[i].Owner == now[j].Owner
}
