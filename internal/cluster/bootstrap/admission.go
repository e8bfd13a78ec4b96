package bootstrap

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
)

// TokenLife is how long a token of an Admission is valid.
const TokenLife = 5 * time.Minute

// Census describes a member's cluster, as that member's replica shows it.
type Census struct {
	Cluster   string
	IsControl bool // this member is a control node
	Voters    int
	HasWorker bool
	Names     map[string]ipam.NodeID // of the members
}

// Admission gives join tokens to the machines that know the secret. It decides about their role itself, because every worker
// node has the secret too.
type Admission struct {
	Entries     []string // this node's own list
	Ask         Ask
	Census      func() Census
	CreateToken func(ctx context.Context, role string) (api.Secret, error)

	mu       sync.Mutex // guards the fields below, and is held during a survey
	surveyed time.Time  // when the last survey began
	answers  []Answer
}

// Respond implements Responder.
func (a *Admission) Respond(ctx context.Context, from Key, r Request) Reply {
	census := a.Census()
	reply := Reply{Cluster: census.Cluster, Admits: census.IsControl}
	if r.Name == "" || !reply.Admits {
		return reply
	}
	if err := a.admit(ctx, from, r, census, &reply); err != nil {
		reply.Refusal, reply.Fix = err.Error(), fixOf(err)
	}
	return reply
}

// admit adds a token to the reply, or returns why the machine must wait.
func (a *Admission) admit(ctx context.Context, from Key, r Request, census Census, reply *Reply) error {
	if owner, taken := census.Names[r.Name]; taken && owner != r.Node && !r.Replace {
		return api.Errorf(api.CodeConflict, "the cluster has another member named %s", r.Name).
			WithHint("if this machine takes its place: `stellar cluster join --replace " + shellescape.Quote(r.Name) + "`; otherwise give this machine another name: " +
				hint.SetConfig("node-name", "NAME").Quoted())
	}
	answers, role := a.freshSurvey(ctx), api.RoleNode
	own := slices.IndexFunc(answers, func(a Answer) bool { return a.Err == nil && a.Key == from })
	switch {
	case own >= 0:
		role, reply.Reached = api.RoleServer, answers[own].At
	case r.Listed:
		return api.Errorf(api.CodeUnreachable, "this machine is listed as a control node, but cannot be dialled at %s", strings.Join(a.Entries, ", ")).
			WithHint("if one of those addresses is this machine's, open its port in all firewalls; otherwise add this machine to cluster.join there")
	default:
		if err := awaitListed(census, answers); err != nil {
			return err
		}
	}
	token, err := a.CreateToken(ctx, role)
	reply.Token = token.Reveal()
	return err
}

// awaitListed returns an error until all listed machines have joined. Before that, a reinstalled founder could find no
// machine with the cluster's state, and would found a second cluster beside the worker nodes of the first.
//
// A listed machine that is off may have joined earlier. A worker node proves that, and so do enough voters.
func awaitListed(census Census, answers []Answer) error {
	if census.HasWorker || census.Voters >= len(answers) {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return a.Cluster == census.Cluster })
	if len(missing) == 0 {
		return nil
	}
	return waitingFor("worker nodes join after the control nodes", missing)
}

// freshSurvey returns the answers of a survey that began after the call. Concurrent calls share a survey, because the listed
// machines limit the connections from one address.
func (a *Admission) freshSurvey(ctx context.Context) []Answer {
	called := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.surveyed.After(called) {
		a.surveyed = time.Now()
		a.answers = survey(context.WithoutCancel(ctx), a.Ask, a.Entries) // Other requests may share the result.
	}
	return a.answers
}
