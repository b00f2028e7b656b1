package tests

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Debian's golang-github-robfig-cron-dev puts the real scheduler here.
const cronSource = "/usr/share/gocode/src/github.com/robfig/cron"

// This example needs a database, so it has its own test.
var fencedWrite = regexp.MustCompile(`(?ms)^func storeInvoice\(.*?^}$`)

// A code block that is not a complete file or test is wrapped in a function.
const fragments = `package main

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/robfig/cron/v3"
	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func runBlock(t *testing.T, block func(context.Context, *holdfast.Client) error) {
	locks, err := holdfast.New(holdfast.WithTimeout(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	if err := block(t.Context(), locks); err != nil {
		t.Fatal(err)
	}
}
`

// This test follows the manual to add the client to an external module, and runs the Go code blocks there.
func TestManualWorksFromAnotherModule(t *testing.T) {
	if _, err := os.Stat(cronSource); err != nil && os.Getenv("CI") != "true" {
		t.Skip("golang-github-robfig-cron-dev is not installed")
	}
	t.Setenv("HOLDFAST_ENDPOINTS", strings.Join(endpoints, ","))
	t.Setenv("GOPROXY", "off")
	t.Setenv("CLONE", must(filepath.Abs("../../../..")))
	page, module := string(must(os.ReadFile("../../../../docs/clients/go.md"))), t.TempDir()
	blocks := func(language string) (found []string) {
		for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(page, -1) {
			if !fencedWrite.MatchString(match[1]) {
				found = append(found, match[1])
			}
		}
		return found
	}
	program, tests := blocks("go")[0], fragments
	for i, block := range blocks("go")[1:] {
		if strings.Contains(block, "cron.New()") {
			block += "scheduler.Entries()[0].Job.Run()\n" // Instead of waiting for the night.
		}
		if !strings.HasPrefix(block, "func Test") {
			block = fmt.Sprintf("func TestBlock%d(t *testing.T) { runBlock(t, func(ctx context.Context, locks *holdfast.Client) error {\n%sreturn nil }) }\n", i, block)
		}
		tests += block
	}
	ok(t, os.WriteFile(filepath.Join(module, "main.go"), []byte(program), 0o600))
	run(t, module, "sh", "-ec", "go mod init shop\n"+blocks("sh")[0]+"go mod tidy")
	contains(t, run(t, module, "go", "run", "-race", "."), "storing 3 with fence")

	ok(t, os.WriteFile(filepath.Join(module, "main_test.go"), []byte(tests), 0o600))
	run(t, module, "go", "mod", "edit", "-require=github.com/robfig/cron/v3@v3.0.1", "-replace=github.com/robfig/cron/v3="+cronSource)
	output := run(t, module, "go", "test", "-race", "-v", ".")
	same(t, strings.Count(output, "--- PASS"), len(blocks("go"))-1)
	contains(t, output, "report with fence")
}

func TestManualsFencedWrite(t *testing.T) {
	t.Parallel()
	clone, module := must(filepath.Abs("../../../..")), t.TempDir()
	ok(t, os.CopyFS(module, os.DirFS("testdata/postgres")))
	source := filepath.Join(module, "main.go")
	example := fencedWrite.Find(must(os.ReadFile(clone + "/docs/clients/go.md")))
	ok(t, os.WriteFile(source, append(must(os.ReadFile(source)), example...), 0o600))
	run(t, module, "go", "mod", "edit", "-require=holdfast.example/holdfast@v0.0.0", "-replace=holdfast.example/holdfast="+clone+"/clients/go")
	run(t, module, "go", "build", "-o", "shop", ".")

	check := process(clone+"/clients/conformance/fenced_write.py", filepath.Join(module, "shop"))
	check.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+strings.Join(endpoints, ","))
	err := check.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == 77 {
		t.Skip("PostgreSQL is not installed")
	}
	ok(t, err)
}
