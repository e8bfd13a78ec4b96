//go:build release

package web_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/chrome"
)

// TestPageLargeCluster: the tables of a large cluster that keeps changing are shown and searched.
func TestPageLargeCluster(t *testing.T) {
	t.Parallel()
	const nodes, endpoints = 1024, 10000
	f := cluster(nodes, endpoints)
	var changing sync.WaitGroup
	t.Cleanup(changing.Wait)
	changing.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			time.Sleep(50 * time.Millisecond)
			f.happen("attach", fmt.Sprintf("default/web-%d", i), "172.16.0.9 on eth0, held, 5.8ms")
			f.set(func() {
				f.endpoints[i%endpoints].Since = time.Now()
				f.subnets[i%nodes].Used ^= 1
			})
		}
	})
	base, _ := serve(t, f, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	for _, view := range []string{"machines", "names", "ports", "map", "routes", "endpoints"} {
		show(p, view)
		p.Until(timeout, view+" has 50 rows", `document.querySelectorAll("tbody tr").length >= 50`)
	}
	p.Eval(`document.querySelector(".listing input").focus()`, nil)
	press(p, "cache-004")
	p.Until(timeout, "a search is answered", `/^\d+ of 10,000/.test(document.querySelector(".listing .count").innerText)`)
}
