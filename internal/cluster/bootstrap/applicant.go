package bootstrap

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
)

const (
	// The pause between two attempts grows from firstPause while their outcome stays the same.
	firstPause = 100 * time.Millisecond
	// foundingPause is the longest pause of a listed machine before a cluster exists. All others wait for those machines.
	foundingPause = 500 * time.Millisecond
	checkPause    = 2 * time.Second
	waitingPause  = 5 * time.Second
	// refusedPause follows an attempt that counts against the other side's limit of one wrong join in six seconds.
	refusedPause = 10 * time.Second
)

// Machine is the machine without a cluster on which an Applicant runs.
type Machine interface {
	// Listen makes the machine pass requests to respond, unless it does so already. That lasts until ctx ends, or until the
	// machine begins to found or join a cluster. So the machine never replies "in no cluster" while a join may still succeed.
	Listen(ctx context.Context, respond Responder) error
	Found(ctx context.Context) error
	// Join joins with a token. For a control node, reached is the address at which the cluster can dial it.
	Join(ctx context.Context, s api.JoinSpec, reached netip.AddrPort) (api.Joined, error)
}

// Applicant brings a machine into the cluster of the listed machines.
type Applicant struct {
	List    List
	Founder string // one of the list's entries, or empty
	// Abandoned is a cluster that this machine has been reset from, or empty. Run then ignores that cluster, and founds none.
	Abandoned string
	Name      string
	Node      ipam.NodeID
	Key       Key // with which List.Ask and Machine.Listen identify this machine
	Machine   Machine

	founderKey atomic.Pointer[Key]    // the key that has answered last at Founder
	heard      atomic.Pointer[Caller] // the last member that has called this machine

	mu           sync.Mutex // guards the fields below, and is held during an attempt
	grant        grant
	founderSince time.Time // since when this machine answers at Founder; zero if it does not
}

// grant is a join token. A failed join is repeated with the same token, because a cluster stores only a limited number.
type grant struct {
	Answer
	expires time.Time
}

// Run repeats attempts until the machine is a member or ctx ends. It makes no attempt while check returns an error, and
// calls report whenever the reason for waiting changes.
func (a *Applicant) Run(ctx context.Context, check func() error, report func(error)) {
	last, repeats := "", 0
	for {
		maxPause, err := checkPause, check()
		if err == nil {
			maxPause, err = a.attempt(ctx)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		repeats++
		if err.Error() != last {
			last, repeats = err.Error(), 0
			report(err)
		}
		pause := backoff.Delay(repeats, firstPause, maxPause)
		if maxPause == refusedPause {
			pause = refusedPause
		}
		if !chans.Sleep(ctx, pause) {
			return
		}
	}
}

// attempt founds or joins the cluster. Otherwise it returns the reason, and the longest pause before the next attempt.
func (a *Applicant) attempt(ctx context.Context) (maxPause time.Duration, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	answers, err := a.survey(ctx)
	if err != nil {
		return waitingPause, err
	}
	maxPause = waitingPause
	if a.isListed(answers) {
		maxPause = foundingPause
	}
	if usable := slices.DeleteFunc(slices.Clone(answers), a.isAbandoned); slices.ContainsFunc(usable, isMember) {
		maxPause = waitingPause
		if _, err = a.join(ctx, usable, api.JoinSpec{}); isRefusal(err) {
			maxPause = refusedPause
		}
	} else {
		err = a.found(ctx, answers)
	}
	if slices.ContainsFunc(answers, refusesSecret) {
		maxPause = refusedPause
	}
	return maxPause, err
}

// Join makes one attempt for `cluster join` without an address. It never founds a cluster.
func (a *Applicant) Join(ctx context.Context, s api.JoinSpec) (api.Joined, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer func() { a.grant = grant{} }() // A token that was obtained for a replacement would hide that the name is taken.
	ctx, stopListening := context.WithCancel(ctx)
	defer stopListening()
	answers, err := a.survey(ctx)
	if err != nil {
		return api.Joined{}, err
	}
	return a.join(ctx, answers, s)
}

// survey asks all listed machines. This machine listens meanwhile, so it finds its own key if it is listed.
func (a *Applicant) survey(ctx context.Context) (answers []Answer, err error) {
	if err = a.Machine.Listen(ctx, a.respond); err == nil {
		answers = a.List.survey(ctx)
	}
	a.noteFounder(answersOf(a.Founder, answers))
	return answers, err
}

// respond implements Responder.
func (a *Applicant) respond(_ context.Context, from Key, r Request) Reply {
	if r.Caller.isValid() {
		a.heard.Store(&r.Caller)
	}
	founder := a.founderKey.Load()
	isFounder := founder != nil && *founder == from
	return Reply{OtherFounder: a.Founder != "" && !isFounder, Heard: a.lastCaller()}
}

// join asks a control node for a token, and joins with that token.
func (a *Applicant) join(ctx context.Context, answers []Answer, s api.JoinSpec) (api.Joined, error) {
	members := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return !isMember(a) })
	if slices.ContainsFunc(members, func(m Answer) bool { return m.Cluster != members[0].Cluster }) {
		return api.Joined{}, waitingFor("the listed machines are in different clusters", members).
			WithHint("reset each machine that is in the wrong cluster: " + hint.AsRoot("stellar agent reset").Elsewhere().Quoted())
	}
	controls := slices.DeleteFunc(members, func(m Answer) bool { return !m.Admits })
	if len(controls) == 0 {
		return api.Joined{}, waitingFor("waiting for a control node", a.others(answers))
	}
	hasToken := slices.ContainsFunc(controls, func(c Answer) bool { return c.Address == a.grant.Address && c.Cluster == a.grant.Cluster })
	if !hasToken || time.Now().After(a.grant.expires) {
		isListed := a.isListed(answers) || len(missingNamesakes(a.Name, answers)) > 0
		request := Request{Name: a.Name, Node: a.Node, Replace: s.Replace != "", Listed: isListed}
		granted, err := a.requestToken(ctx, controls, request)
		if err != nil {
			return api.Joined{}, err
		}
		a.grant = grant{Answer: granted, expires: time.Now().Add(TokenLife / 2)}
	}
	s.Address, s.Token = a.grant.Address, api.Secret(a.grant.Token)
	if a.grant.Replace {
		s.Replace = a.Name
	}
	return a.Machine.Join(ctx, s, a.grant.Reached)
}

// requestToken asks one control node after the other, because some may be cut off from the leader or from this machine.
func (a *Applicant) requestToken(ctx context.Context, controls []Answer, r Request) (Answer, error) {
	var refusals []error
	for _, control := range controls {
		switch answer := a.List.Ask(ctx, control.Address, r); {
		case answer.Token != "":
			return answer, nil
		case answer.Refusal != "":
			refusals = append(refusals, api.Errorf(api.CodeNotInitialized, "%s does not admit this machine yet: %s", answer.Address, answer.Refusal).WithHint(answer.Fix))
		default:
			refusals = append(refusals, waitingFor("waiting for a control node", []Answer{answer}))
		}
	}
	return Answer{}, refusals[0]
}

func (a *Applicant) isOwn(answer Answer) bool { return answer.Err == nil && answer.Key == a.Key }

func (a *Applicant) isListed(answers []Answer) bool { return slices.ContainsFunc(answers, a.isOwn) }

func (a *Applicant) isAbandoned(answer Answer) bool {
	return isMember(answer) && answer.Cluster == a.Abandoned
}

func (a *Applicant) others(answers []Answer) []Answer {
	return slices.DeleteFunc(slices.Clone(answers), a.isOwn)
}

func isMember(a Answer) bool { return a.Cluster != "" }

func refusesSecret(a Answer) bool {
	return errors.Is(a.Err, errWrongSecret) || errors.Is(a.Err, errNoSecret) || errors.Is(a.Err, errLimited)
}

// isRefusal reports whether a join has failed for a reason that is unlikely to end by itself.
func isRefusal(err error) bool {
	temporary := []api.Code{api.CodeNotInitialized, api.CodeNoLeader, api.CodeUnknownOutcome, api.CodeTimeout, api.CodeUnreachable}
	return err != nil && !slices.Contains(temporary, api.CodeOf(err))
}
