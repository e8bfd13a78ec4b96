package bench

import (
	"fmt"
	"html"
	"strings"
)

// Geometry of the chart, in pixels.
const (
	chartWidth = 640
	barLeft    = 150
	barLength  = 360 // of the longest bar of a panel
	barHeight  = 14
	lineHeight = 22
	panelGap   = 16
)

// The background is transparent, and an image cannot see the theme of its page: these
// colours have a contrast of about 4:1 with both white and black.
const (
	textColor    = "#737b85"
	stellarColor = "#2f7de1"
)

// chart draws one panel of bars for each figure that has a chart title. Bars start at zero.
func chart(rows map[string]Row) string {
	var body strings.Builder
	y := 0
	for _, table := range detailTables {
		for _, f := range table.figures {
			if f.chart != "" {
				y = panel(&body, y, f, rows) + panelGap
			}
		}
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="14" fill="%[3]s">`+"\n%[4]s</svg>\n",
		chartWidth, y, textColor, body.String())
}

// panel draws f below y and returns the baseline of its last line.
func panel(out *strings.Builder, y int, f figure, rows map[string]Row) int {
	bars := append([]baseline{{"Stellar", f.source}}, f.beside...)
	longest := 0.0
	for _, b := range bars {
		longest = max(longest, rows[b.source].P50)
	}
	better := "longer"
	if rows[f.source].Better == Less {
		better = "shorter"
	}
	y += lineHeight
	fmt.Fprintf(out, `<text x="0" y="%d"><tspan font-weight="bold">%s</tspan> (%s is better)</text>`+"\n", y, html.EscapeString(f.chart), better)
	for i, b := range bars {
		y += lineHeight
		row, color, length := rows[b.source], textColor, 0
		if i == 0 {
			color = stellarColor
		}
		if longest > 0 {
			length = int(barLength * row.P50 / longest)
		}
		fmt.Fprintf(out, `<g fill="%s"><text x="%d" y="%d" text-anchor="end">%s</text>`, color, barLeft-8, y, html.EscapeString(b.label))
		fmt.Fprintf(out, `<rect x="%d" y="%d" width="%d" height="%d"/>`, barLeft, y-barHeight+2, length, barHeight)
		fmt.Fprintf(out, `<text x="%d" y="%d">%s</text></g>`+"\n", barLeft+length+8, y, median(row))
	}
	return y
}
