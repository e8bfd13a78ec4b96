package progress

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLine(t *testing.T) {
	t.Parallel()
	lasting := func(text string, seconds time.Duration) func(*Line) {
		return func(l *Line) {
			l.Set(text)
			time.Sleep(seconds*time.Second + time.Millisecond)
		}
	}
	for name, tt := range map[string]struct {
		width int
		work  func(*Line)
		want  string // "|" stands for an erasure of the line
	}{
		"quick":           {80, lasting("work", 1), ""},
		"terminal":        {80, lasting("work", 4), "|work [2s]|work [3s]|work [4s]|"},
		"log":             {0, lasting("work", 15), "work [2s]\nwork [12s]\n"},
		"narrow":          {10, lasting("working hard", 2), "|work [2s]|"},
		"escape sequence": {0, lasting("a\x1b\nb", 2), "a??b [2s]\n"},
		"several steps":   {0, func(l *Line) { lasting("a", 1)(l); lasting("b", 1)(l); lasting("c", 1)(l) }, "b [2s]\n"},
		"message":         {80, func(l *Line) { lasting("a", 2)(l); l.Println("warning"); lasting("a", 1)(l) }, "|a [2s]|warning\n|a [3s]|"},
		"announced":       {0, func(l *Line) { l.Announce("a"); l.Announce("b"); l.Announce("a") }, "a\nb\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			l := New(&out)
			l.width = tt.width
			tt.work(l)
			l.Clear()
			time.Sleep(time.Minute)
			if got := strings.ReplaceAll(out.String(), eraseLine, "|"); got != tt.want {
				t.Errorf("%s: got %q, want %q", name, got, tt.want)
			}
		})
	}
}
