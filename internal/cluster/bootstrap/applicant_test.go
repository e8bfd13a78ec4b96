package bootstrap

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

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
		"other is no control node":   {{Key: Key{2}, Reply: Reply{Cluster: "c"}}},
	} {
		machine := &foundingRecorder{}
		a := &Applicant{Entries: []string{"own", "other"}, Founder: "own", Key: Key{1}, Machine: machine}
		a.Ask = func(_ context.Context, entry string, _ Request) (answer Answer) {
			answer.Key = a.Key
			if entry == "other" {
				answer, answers = answers[0], answers[1:]
			}
			answer.Entry = entry
			return answer
		}
		_, err := a.attempt(t.Context())
		if machine.founded != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("founded: %t, %v; want %q", machine.founded, err, want)
		}
	}
}

func TestApplicantJoinsNeitherOfTwoClusters(t *testing.T) {
	t.Parallel()
	a := &Applicant{Entries: []string{"x", "y"}, Key: Key{1}, Machine: &foundingRecorder{}}
	a.Ask = func(_ context.Context, entry string, _ Request) Answer {
		return Answer{Entry: entry, Reply: Reply{Cluster: entry, Admits: true, Token: "token"}}
	}
	const want = "the listed machines are in different clusters: x is in cluster x, y is in cluster y"
	if _, err := a.attempt(t.Context()); err == nil || err.Error() != want {
		t.Errorf("got %v", err)
	}
}
