package traefik

import (
	"regexp"
	"strings"
)

// variableLookup matches the text of the action {{ env "NAME" }}, and captures the variable's name.
var variableLookup = regexp.MustCompile("^\\s*env\\s+[\"`]([^\"`\\\\]*)[\"`]\\s*$")

// ExpandVariables evaluates the actions {{ env "NAME" }} in a file of the file provider. As in Traefik, a missing variable
// is empty, and an action in a comment counts too. isKnown is false if the text has any other action.
//
// The result is the concatenation of the pieces. The caller can thus limit its size before it copies any value.
func ExpandVariables(text string, environment map[string]string) (pieces []string, isKnown bool) {
	end := 0
	for _, action := range templateAction.FindAllStringSubmatchIndex(text, -1) {
		lookup := variableLookup.FindStringSubmatch(text[action[2]:action[3]])
		if lookup == nil {
			return nil, false
		}
		pieces = append(pieces, text[end:action[0]], environment[lookup[1]])
		end = action[1]
	}
	if hasOpenAction := strings.Contains(text[end:], "{{"); hasOpenAction {
		return nil, false
	}
	return append(pieces, text[end:]), true
}
