package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine/compose"
)

// joiningAgent is a fake agent that would replace the network shop_default, unless the request has an obstacle. It would
// even replace a plain network, so the tests notice if the command asks for that.
type joiningAgent struct {
	*apitest.Backend
	joinCase
	changes chan string
}

func (a joiningAgent) ConvertDocker(_ context.Context, call api.DockerConversion, report func(api.DockerProgress)) (result api.DockerConversionResult, err error) {
	for _, s := range call.Networks {
		n := connected
		n.Managed, n.Restarts = true, append([]api.DockerContainer{{Name: "shop-app-1", Project: "shop"}}, a.others...)
		switch {
		case s.Obstacle != "" || len(s.Options) > 0:
			n = api.DockerNetworkOutcome{Name: s.Name, Obstacle: s.Obstacle}
		case a.hasUncertainMAC && !slices.Contains(call.ReplaceableMACs, "shop-app-1"):
			n.Blocked, n.UncertainMACs = "a fixed MAC address", map[string]string{"shop-app-1": "06:11:22:33:44:55"}
		case !call.DryRun:
			report(api.DockerProgress{Message: "stop shop-app-1"})
			report(api.DockerProgress{Message: "waiting to retry", IsWarning: true})
			a.changes <- "convert"
		}
		result.Networks = append(result.Networks, n)
	}
	return result, nil
}

func (a joiningAgent) ConnectDocker(_ context.Context, call api.DockerConnection) (api.DockerConnectionResult, error) {
	if a.refusal == nil && !call.DryRun {
		a.changes <- "connect"
	}
	n := api.DockerNetwork{Name: call.Networks[0].Name, Network: call.Networks[0].Network}
	return api.DockerConnectionResult{Networks: []api.DockerConnectionOutcome{{DockerNetwork: n, Changed: true}}}, a.refusal
}

func (a joiningAgent) CheckProjects(context.Context, []api.ProjectSpec) error {
	return a.clusterRefusal
}

func (a joiningAgent) Placements(context.Context) ([]api.Placement, error) {
	if !a.hasDataElsewhere {
		return nil, nil
	}
	all := splitShop()
	all[1].Services, all[1].Volumes = []string{"app"}, []string{"app"}
	return all, nil
}

func (a joiningAgent) ChangePlacement(context.Context, api.PlacementChange) error {
	if a.hasDataElsewhere {
		a.changes <- "record "
	}
	return nil
}

func (a joiningAgent) ListDocker(context.Context, string) ([]api.DockerNetwork, error) {
	return []api.DockerNetwork{{Name: "shop_default", State: cmp.Or(a.state, api.DockerPlain)}}, nil
}

// joinCase describes the project shop, whose service app runs in the network shop_default.
type joinCase struct {
	args             string // the default is "up"
	service, network string // additional keys in the compose file
	managedFor       string
	inspected        string // the existing network as JSON
	state            api.DockerNetworkState
	others           []api.DockerContainer
	hasUncertainMAC  bool
	lacksContainer   bool  // Docker lists no container of app.
	hasDataElsewhere bool  // The project is split, and app has its data on the other machine.
	clusterRefusal   error // the cluster's answer to a request for the project's networks
	refusal, answer  error // the agent's answer to a connection, and the user's answer to a question

	changes, question, message string
}

// prepare returns the command with a fake docker program, and the buffer that receives its messages.
func (tt joinCase) prepare(t *testing.T) (*Compose, *strings.Builder) {
	t.Helper()
	project := fmt.Sprintf("{name: shop, services: {db: {}, app: {networks: {default: {}}, %s}}, networks: {default: {name: shop_default, %s}}}", tt.service, tt.network)
	c, messages := inShop(t, project, emptyOverride, strings.Fields(cmp.Or(tt.args, "up"))...)
	c.env.Say = c.env.Warn
	labels := fmt.Sprintf(`%q: "shop", "com.docker.compose.service": "app", %q: "compose.yaml"`, compose.ProjectLabel, configFilesLabel)
	script := `#!/bin/sh
case "$*" in
'network ls'*) echo '1|false|shop|` + tt.managedFor + `|shop_default' ;;
'network inspect'*) echo '` + cmp.Or(tt.inspected, "{}") + `' ;;
ps*--quiet*) ` + strconv.FormatBool(tt.lacksContainer) + ` || echo 1 ;;
'container inspect'*) echo '[{"Name": "/shop-app-1", "Config": {"Labels": {` + labels + `}}}]' ;;
compose*config*) cat compose.yaml ;;
esac`
	ctx := t.Context()
	if err := errors.Join(os.WriteFile(c.path, []byte(script), 0o700), c.load(ctx), c.readNetworks(ctx)); err != nil {
		t.Fatal(err)
	}
	return c, messages
}

func (tt joinCase) run(t *testing.T) {
	c, messages := tt.prepare(t)
	agent := joiningAgent{Backend: apitest.New(nil), joinCase: tt, changes: make(chan string, 8)}
	cl, err := client.New(serveShop(t, agent, agent.Backend))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	question := ""
	c.env.Confirm = func(action string) error { question += action; return tt.answer }
	services, err := c.selectServices(t.Context(), cl)
	if err == nil {
		err = c.prepare(t.Context(), cl, services)
	}
	changes := ""
	for len(agent.changes) > 0 {
		changes += <-agent.changes
	}
	said := fmt.Sprint(messages, "error: ", err)
	if changes != tt.changes || question != tt.question || !strings.Contains(said, tt.message) {
		t.Errorf("got the changes %q and the question %q; want %q, %q and the message %q in:\n%s", changes, question, tt.changes, tt.question, tt.message, said)
	}
	if strings.Contains(said, "stop shop-app-1") {
		t.Errorf("a routine step has a line of its own:\n%s", said)
	}
}

func TestJoinNetworks(t *testing.T) {
	const (
		subnet  = "ipam: {config: [{subnet: 172.29.1.0/24}]}"
		noICC   = `driver_opts: {com.docker.network.bridge.enable_icc: "false"}`
		later   = `driver_opts: {com.docker.network.bridge.sealed: "true"}`
		label   = "labels: {stellar.io/network: shop-default}"
		restart = "restart shop-app-1"
	)
	no, wiki := errors.New("no"), []api.DockerContainer{{Name: "wiki-1", Project: "wiki"}}
	for name, tt := range map[string]joinCase{
		"plain":         {changes: "connect", message: "is connected in place, because it already exists"},
		"override":      {args: "override", changes: "connect"},
		"other project": {others: wiki, changes: "connect"},
		"wider range":   {service: "environment: {TRUST: 172.16.0.0/12}", changes: "connect", message: "but not the containers of other machines"},
		"host mode":     {service: "network_mode: host", message: "none of these services joins the cluster, because app has network_mode: host"},
		"dry run":       {args: "up --dry-run", message: "would be connected in place"},
		"new settings":  {managedFor: "shop-default", others: wiki, changes: "convert", question: restart + ", wiki-1", message: "waiting to retry"},
		"declined":      {managedFor: "shop-default", answer: no, question: restart, message: "error: no"},
		"printed":       {args: "override -o -", managedFor: "shop-default", message: "stays as it is"},
		"own subnet":    {managedFor: "shop-default", network: subnet, changes: "connect", message: "because the compose file sets its subnet"},
		"copied MAC":    {managedFor: "shop-default", hasUncertainMAC: true, changes: "convert", question: restart, message: "loses the MAC address 06:11"},
		"chosen MAC":    {managedFor: "shop-default", hasUncertainMAC: true, service: `mac_address: "06:11:22:33:44:55"`, message: "nothing was changed"},
		"now internal":  {network: subnet + ", internal: true", message: "internal: false in Docker"},
		"no ICC":        {network: noICC, message: "does not reach other machines, because it has enable_icc=false"},
		"isolated": {
			network: "driver_opts: {com.docker.network.bridge.gateway_mode_ipv4: isolated}", message: "does not reach other machines, because it has gateway_mode_ipv4=isolated",
		},
		"no IPv4 in Docker":         {network: subnet, inspected: `{"Driver": "bridge", "EnableIPv4": false}`, changes: "connect"},
		"unknown option":            {network: later, message: "does not reach other machines, because it has the unknown option"},
		"unknown option, connected": {network: later, state: api.DockerConnected, changes: "connect"},
		"local link":                {network: subnet, service: `links: ["db:sql"]`, changes: "connect"},
		"remote link":               {network: subnet, service: `external_links: ["far:sql"]`, changes: "connect", question: "recreate shop-app-1"},
		"refusal":                   {network: subnet, refusal: errors.New("too many"), message: "too many"},
		"label":                     {network: subnet, service: label, changes: "connect"},
		"label, no ICC":             {network: noICC, service: label, message: "only its services with the label stellar.io/network reach"},
	} {
		t.Run(name, tt.run)
	}
}

// TestRefusalPrecedesQuestion checks that `up` asks one question, and only if it will not refuse anyway.
func TestRefusalPrecedesQuestion(t *testing.T) {
	const secondCopy = "start a second copy of app"
	needsJoin := api.Errorf(api.CodeConflict, "add --join")
	for name, tt := range map[string]joinCase{
		"restart, refused by the cluster": {managedFor: "shop-default", clusterRefusal: needsJoin, message: "add --join"},
		"copy, refused by the cluster":    {args: "up app", hasDataElsewhere: true, clusterRefusal: needsJoin, message: "add --join"},
		"copy, refused conversion": {
			args: "up app", hasDataElsewhere: true, managedFor: "shop-default", hasUncertainMAC: true, service: `mac_address: "06:11:22:33:44:55"`,
			message: "nothing was changed",
		},
		"copy and restart, declined": {
			args: "up app", hasDataElsewhere: true, managedFor: "shop-default", answer: errors.New("no"), question: secondCopy + ", and restart shop-app-1", message: "error: no",
		},
		"copy without a network, declined": {
			args: "up app", hasDataElsewhere: true, service: "network_mode: none", answer: errors.New("no"), question: secondCopy, message: "error: no",
		},
		"copy and restart, accepted": {
			args: "up app", hasDataElsewhere: true, lacksContainer: true, managedFor: "shop-default", question: secondCopy + ", and restart shop-app-1", changes: "record convert",
		},
	} {
		t.Run(name, tt.run)
	}
}

// TestLinksOfSplitProject checks that an existing container gets the label for its link only if the target is elsewhere.
func TestLinksOfSplitProject(t *testing.T) {
	for target, wantsLabel := range map[string]bool{"db": false, "web": true} {
		c, _ := joinCase{service: `links: ["` + target + `:alias"]`}.prepare(t)
		if err := c.locate(t.Context(), splitShop(), false, nil); err != nil {
			t.Fatal(err)
		}
		c.leaveLinksToDocker(t.Context(), c.project)
		if text := string(c.savedOverride(c.project)); strings.Contains(text, "stellar.io/links") != wantsLabel {
			t.Errorf("the override for a link to %s:\n%s", target, text)
		}
	}
}

func TestDeclaresMACIfConfigFails(t *testing.T) {
	c, _ := upWith(t, "exit 1", nil)
	path := filepath.Join(t.TempDir(), "compose.yaml")
	var k container
	k.Config.Labels = map[string]string{configFilesLabel: path}
	for key, want := range map[string]bool{"mac_address": true, "hostname": false} {
		if err := os.WriteFile(path, []byte("services: {app: {"+key+`: "${VALUE:?}"}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := declaresMAC(t.Context(), c.path, k); got != want {
			t.Errorf("a file with %s: got %t, want %t", key, got, want)
		}
	}
}

func TestNetworkNameWithDollarSign(t *testing.T) {
	t.Parallel()
	project, err := parseProject([]byte("{name: shop, services: {app: {networks: {n: {}}}}, networks: {n: {name: a$$b}}}"))
	if err != nil {
		t.Fatal(err)
	}
	need, err := newPlan(project, nil).Select([]string{"app"})
	text := string(override(project, nil, map[string]string{"a$b": "a-b"}, selection{}.lines))
	if err != nil || need.Networks[0].Source != "a$b" || !strings.Contains(text, `name: "a$$b"`) {
		t.Errorf("the project needs %+v (%v), and has the override:\n%s", need.Networks, err, text)
	}
}
