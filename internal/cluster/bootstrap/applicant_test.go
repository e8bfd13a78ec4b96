package bootstrap

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/api"
)

// foundingRecorder is a Machine that records a founding, and cannot join.
type foundingRecorder struct{ founded bool }

func (m *foundingRecorder) Listen(context.Context, Responder) error { return nil }

func (m *foundingRecorder) Found(context.Context) error {
	m.founded = true
	return nil
}

func (m *foundingRecorder) Join(context.Context, api.JoinSpec, netip.AddrPort) (api.Joined, error) {
	return api.Joined{}, errors.New("joined")
}

// TestFounderNeedsTwoEqualAnswers gives the founder the other listed machine's answers one after the other.
func TestFounderNeedsTwoEqualAnswers(t *testing.T) {
	t.Parallel()
	empty := Answer{Key: Key{2}}
	for want, answers := range map[string][]Answer{
		"":                           {empty, empty},
		"other does not answer":      {empty, {Err: errSilent}},
		"has just restarted":         {empty, {Key: Key{3}}},
		"other is in cluster c":      {empty, {Key: Key{2}, Reply: Reply{Cluster: "c", Admits: true}}},
		"other has another secret":   {{Err: errWrongSecret}},
		"has not found this machine": {{Key: Key{2}, Reply: Reply{OtherFounder: true}}},
		"w of the earlier cluster c": {empty, {Key: Key{2}, Reply: Reply{Heard: Caller{Name: "w", Cluster: "c"}}}},
		"other is no control node":   {{Key: Key{2}, Reply: Reply{Cluster: "c"}}},
	} {
		machine := &foundingRecorder{}
		a := &Applicant{Founder: "own", Key: Key{1}, Machine: machine, founderSince: time.Now().Add(-listenTime)}
		a.List = listOf(func(_ context.Context, address string, _ Request) (answer Answer) {
			answer.Key = a.Key
			if address == "other" {
				answer, answers = answers[0], answers[1:]
			}
			return answer
		}, "own", "other")
		_, err := a.attempt(t.Context())
		if machine.founded != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("founded: %t, %v; want %q", machine.founded, err, want)
		}
	}
}

func TestApplicantJoinsNeitherOfTwoClusters(t *testing.T) {
	t.Parallel()
	a := &Applicant{Key: Key{1}, Machine: &foundingRecorder{}}
	a.List = listOf(func(_ context.Context, address string, _ Request) Answer {
		return Answer{Reply: Reply{Cluster: address, Admits: true, Token: "token"}}
	}, "x", "y")
	const want = "the listed machines are in different clusters: x is in cluster x, y is in cluster y"
	if _, err := a.attempt(t.Context()); err == nil || err.Error() != want {
		t.Errorf("got %v", err)
	}
	a.Abandoned = "x"
	if _, err := a.attempt(t.Context()); err == nil || err.Error() != "joined" {
		t.Errorf("after giving up one of the clusters: %v", err)
	}
}

// listOf returns a list in which each entry is one machine.
func listOf(ask Ask, entries ...string) List {
	return List{Entries: entries, Ask: ask, Resolve: func(_ context.Context, entry string) ([]string, error) { return []string{entry}, nil }}
}

func TestEachAttemptRepeatsTheCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		machine := &foundingRecorder{}
		a := &Applicant{Founder: "own", Key: Key{1}, Machine: machine}
		a.List = listOf(func(context.Context, string, Request) Answer { return Answer{Key: a.Key} }, "own")
		fitAt := time.Now().Add(time.Minute)
		a.Run(t.Context(), func() error {
			if time.Now().Before(fitAt) {
				return errors.New("a module is missing")
			}
			return nil
		}, func(error) {})
		if waited := time.Since(fitAt); !machine.founded || waited < listenTime {
			t.Errorf("founded: %t, %s after the check has passed", machine.founded, waited)
		}
	})
}
