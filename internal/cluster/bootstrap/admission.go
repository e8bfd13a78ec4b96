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

// minVoters is the smallest number of voters that can lose one of them, and still decide.
const minVoters = 3

// Census describes a member's cluster, as that member's replica shows it.
type Census struct {
	Cluster   string
	IsControl bool // this member is a control node
	Voters    int
	HasWorker bool
	Members   map[string]Member // by name
}

// Member is one member of a Census.
type Member struct {
	Node    ipam.NodeID
	Address string
	Votes   bool
	IsDead  bool // its machine does not answer the probes between nodes
}

// Admission gives join tokens to the machines that know the secret. It decides about their role itself, because every worker
// node has the secret too.
type Admission struct {
	List        List // this node's own list
	Census      func() Census
	CreateToken func(ctx context.Context, role string) (api.Secret, error)
	// Release is called for a member whose machine was reinstalled. It returns an error while the member cannot be replaced.
	Release func(member ipam.NodeID) error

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
	if namesake, taken := census.Members[r.Name]; taken && namesake.Node != r.Node {
		if err := a.vacate(ctx, from, r, namesake, census.Voters); err != nil {
			return err
		}
		reply.Replace = !r.Replace
	}
	answers, role := a.freshSurvey(ctx), api.RoleNode
	own := slices.IndexFunc(answers, func(a Answer) bool { return a.Err == nil && a.Key == from })
	switch missing := missingNamesakes(r.Name, answers); {
	case own >= 0:
		role, reply.Reached = api.RoleServer, answers[own].At
	case len(missing) > 0:
		return waitingFor("cluster.join has this machine's name, so it waits to join as a control node", missing)
	case r.Listed:
		return api.Errorf(api.CodeUnreachable, "this machine is listed as a control node, but cannot be dialled at %s", strings.Join(a.List.Entries, ", ")).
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

// vacate returns nil if the applicant may take the place of the member with its name. Unless the operator has asked for
// that, the applicant must be that member's machine after a reinstallation: it answers at the address of a dead member.
func (a *Admission) vacate(ctx context.Context, from Key, r Request, namesake Member, voters int) error {
	isDispensable := !namesake.Votes || voters >= minVoters
	if namesake.IsDead && isDispensable {
		if there := a.List.Ask(ctx, namesake.Address, Request{}); there.Err == nil && there.Key == from {
			return a.Release(namesake.Node)
		}
	}
	if r.Replace {
		return nil
	}
	return api.Errorf(api.CodeConflict, "the cluster has another member named %s", r.Name).
		WithHint("if this machine takes its place: `stellar cluster join --replace " + shellescape.Quote(r.Name) + "`; otherwise give this machine another name: " +
			hint.SetConfig("node-name", "NAME").Quoted())
}

// awaitListed returns an error until all listed machines have joined. Before that, a reinstalled founder could find no
// machine with the cluster's state, and would found a second cluster beside the worker nodes of the first.
//
// A listed machine that is off may have joined earlier. A worker node proves that, and so do enough voters.
func awaitListed(census Census, answers []Answer) error {
	addresses := map[string]bool{} // A machine may be listed by its address, and be one of a name's machines too.
	for _, a := range answers {
		addresses[a.Address] = true
	}
	if census.HasWorker || census.Voters >= len(addresses) {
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
		a.answers = a.List.survey(context.WithoutCancel(ctx)) // Other requests may share the result.
	}
	return a.answers
}
