package main

import (
	"fmt"
	"strings"

	"github.com/boombuler/barcode/qr"

	"stellar.io/stellar/api"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// wireguardConfig returns the file that wg-quick and the WireGuard apps read. The MTU fits every
// path, and the keepalive holds a NAT's mapping open.
func wireguardConfig(a api.ClientAccess, private tunnel.Key, at string) string {
	var out strings.Builder
	fmt.Fprintf(&out, "[Interface]\nPrivateKey = %s\nAddress = %s/32\n", private, a.Address)
	if a.DNS.IsValid() {
		fmt.Fprintf(&out, "DNS = %s\n", strings.Join(append([]string{a.DNS.String()}, a.Search...), ", "))
	}
	fmt.Fprintf(&out, "MTU = %d\n\n", routes.ClientMTU)

	allowed := make([]string, len(a.Reaches))
	for i, prefix := range a.Reaches {
		allowed[i] = prefix.String()
	}
	fmt.Fprintf(&out, "[Peer]\nPublicKey = %s\nEndpoint = %s\nAllowedIPs = %s\nPersistentKeepalive = 25\n",
		tunnel.Key(a.Key), at, strings.Join(allowed, ", "))
	return out.String()
}

// qrText draws a QR code, black on white whatever the colours of the terminal, two rows in
// each line.
func qrText(text string) (string, error) {
	code, err := qr.Encode(text, qr.L, qr.Unicode)
	if err != nil {
		return "", err
	}
	const margin = 2
	size := code.Bounds().Dx()
	dark := func(x, y int) bool {
		if x < 0 || y < 0 || x >= size || y >= size {
			return false
		}
		r, _, _, _ := code.At(x, y).RGBA()
		return r == 0
	}
	var out strings.Builder
	for y := -margin; y < size+margin; y += 2 {
		out.WriteString("\x1b[30;107m")
		for x := -margin; x < size+margin; x++ {
			switch upper, lower := dark(x, y), dark(x, y+1); {
			case upper && lower:
				out.WriteString("█")
			case upper:
				out.WriteString("▀")
			case lower:
				out.WriteString("▄")
			default:
				out.WriteString(" ")
			}
		}
		out.WriteString("\x1b[0m\n")
	}
	return out.String(), nil
}
