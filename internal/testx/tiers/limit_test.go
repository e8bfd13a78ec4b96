package tiers

import "testing"

// maxWholeNodeTests limits the tests of ./integration that CI runs. They take most of CI's time.
const maxWholeNodeTests = 112

func TestWholeNodeTestsAreLimited(t *testing.T) {
	t.Parallel()
	tests, err := Find("../../../integration")
	if err != nil {
		t.Fatal(err)
	}
	inCI := 0
	for _, test := range tests {
		if test.Tier.RunsInCI() {
			inCI++
		}
	}
	if inCI == 0 || inCI > maxWholeNodeTests {
		t.Errorf("CI runs %d whole-node tests (maximum %d): give the build tag release to a test whose promise a faster test covers", inCI, maxWholeNodeTests)
	}
}
