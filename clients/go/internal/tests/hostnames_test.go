package tests

import (
	"path/filepath"
	"testing"
)

func TestHostNamesWorkWhileDNSIsSlowOrDown(t *testing.T) {
	const skipped = 77
	driver := filepath.Join(t.TempDir(), "driver")
	run(t, "../driver", "go", "build", "-o", driver, ".")
	t.Parallel()
	check := process("../../../conformance/hostnames/check.py", "--binary", binary, "--", driver)
	check.Stderr = nil
	output, err := check.CombinedOutput()
	if check.ProcessState.ExitCode() == skipped {
		t.Skipf("%s", output)
	} else if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}
