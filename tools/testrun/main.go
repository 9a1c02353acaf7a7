// Command testrun runs "go test", and runs a test once more, alone, if timing may have caused its
// failure. If the test then passes, the run passes and reports the test as FLAKY.
//
//	testrun [flags] -- [go test flags] PACKAGES
//
// A flag of "go test" must be one argument, as in -timeout=20m. The flags -only and -except
// divide the tests of the packages in two; see selection.
//
// General-purpose runners such as gotestsum retry every failed assertion. That would hide a write
// that is lost in one run of a hundred, so testrun decides from each failure's messages; see
// policy.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// maxRetried is the largest number of failed tests that are retried. More failures suggest a common
// cause, and each retry may take minutes.
const maxRetried = 10

type runner struct {
	goCommand string
	dir       string // the module's directory
	paths     *strings.Replacer
	flags     []string // for go test
	selection selection
	filters   filters
	retry     bool
	policy    policy
	out       io.Writer
}

func main() {
	execIfWrapper()
	os.Exit(run(os.Args[1:], os.Stdout))
}

// run returns the exit code: 0 if the tests passed, 1 if they failed, and 2 if they did not run.
func run(args []string, out io.Writer) int {
	passed, err := runTests(args, out)
	switch {
	case err != nil:
		fmt.Fprintln(out, "testrun:", err)
		return 2
	case !passed:
		return 1
	}
	return 0
}

func runTests(args []string, out io.Writer) (passed bool, err error) {
	r := runner{out: out, filters: filters{}}
	flags := flag.NewFlagSet("testrun", flag.ContinueOnError)
	flags.SetOutput(out)
	flags.StringVar(&r.goCommand, "go", "go", "the go `command`")
	flags.StringVar(&r.dir, "C", ".", "test the module in this `directory`")
	retries := flags.Int("retries", 1, "0 turns retries off")
	report := flags.String("report", "", "append the failed and flaky tests to this `file`")
	guarantees := flags.String("guarantees", "", "the `page` that names the tests of the guarantees")
	binaries := flags.String("binaries", "", "keep the test binaries in this `directory`; their names must differ")
	alone := flags.String("alone", "", "also test this `package`, after the others have finished")
	flags.Func("only", "run only the tests that this `file` lists", func(file string) error { return r.selection.read(file, true) })
	flags.Func("except", "omit the tests that this `file` lists", func(file string) error { return r.selection.read(file, false) })
	if err := flags.Parse(args); err != nil {
		return false, err
	}
	if *retries != 0 && *retries != 1 {
		return false, fmt.Errorf("-retries is %d, but must be 0 or 1", *retries)
	}
	r.retry = *retries == 1
	if r.policy, err = newPolicy(*guarantees); err != nil {
		return false, err
	}
	if r.paths, err = r.sourcePaths(); err != nil {
		return false, err
	}
	var packages []string
	for _, arg := range flags.Args() {
		if strings.HasPrefix(arg, "-") {
			r.flags = append(r.flags, arg)
		} else {
			packages = append(packages, arg)
		}
	}
	if *binaries != "" {
		if release, err := r.keepBinaries(*binaries); err != nil {
			fmt.Fprintln(out, "testrun: failed to open the cache of test binaries; linking all of them:", err)
		} else {
			defer release()
		}
	}
	res, err := r.testInTurn(packages, strings.Fields(*alone))
	if err != nil {
		return false, err
	}
	if err := r.retryFailures(res.failures); err != nil {
		return false, err
	}
	res.printSummary(out)
	if *report != "" {
		err = res.appendFailures(*report)
	}
	return !slices.ContainsFunc(res.failures, func(f *failure) bool { return !f.flaky }), err
}

// sourcePaths returns a replacer that turns the position of a test's message into a path. With
// -trimpath, a position starts with the module's name instead of its directory.
func (r *runner) sourcePaths() (*strings.Replacer, error) {
	out, err := r.goList("-m", "-f", "{{.Path}} {{.Dir}}")
	name, dir, _ := strings.Cut(strings.TrimSpace(out), " ")
	return strings.NewReplacer("    "+name+"/", "    "+dir+"/"), err
}

func (r *runner) goList(args ...string) (string, error) {
	cmd := exec.Command(r.goCommand, append([]string{"list"}, args...)...)
	cmd.Dir, cmd.Stderr = r.dir, r.out
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	return string(out), nil
}

// testInTurn tests the first packages, and then the last ones, if any.
func (r *runner) testInTurn(first, last []string) (*results, error) {
	first, err := r.selectPackages(first)
	if err != nil {
		return nil, err
	}
	if last, err = r.selectPackages(last); err != nil {
		return nil, err
	}
	if len(first) == 0 {
		return nil, errors.New("no package is selected")
	}
	res := newResults(r.out, r.paths)
	res.packages = len(first) + len(last)
	defer res.showProgress()()
	if err = r.goTest(res, first...); err == nil && len(last) > 0 {
		err = r.goTest(res, last...)
	}
	return res, err
}

// goTest runs "go test" with the runner's flags and the given arguments, and adds to res.
func (r *runner) goTest(res *results, args ...string) error {
	cmd := exec.Command(r.goCommand, slices.Concat([]string{"test", "-json", "-fullpath"}, r.flags, args)...)
	// With -json, tests are verbose, and data-driven tests would log every step that passes.
	cmd.Env = append(os.Environ(), "DATADRIVEN_QUIET_LOG=true")
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.dir, res, res
	if err := r.filters.apply(cmd); err != nil {
		return err
	}
	earlier := len(res.failures)
	err := cmd.Run()
	// Exit code 1 is accounted for only if every package has a result, and one of them failed.
	explained := len(res.running) == 0 && len(res.failures) > earlier
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 && explained {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}

// retryFailures decides the outcome of each failure.
func (r *runner) retryFailures(failures []*failure) error {
	for _, f := range failures {
		switch reason := r.policy.forbidsRetry(f); {
		case reason != "":
			f.outcome = "not retried: " + reason
		case !r.retry:
			f.outcome = "retries are off"
		case len(failures) > maxRetried:
			f.outcome = "not retried: too many failures"
		default:
			if err := r.retryAlone(f); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *runner) retryAlone(f *failure) error {
	fmt.Fprintf(r.out, "\nRetrying %s\n", f.name())
	again := newResults(r.out, r.paths)
	if err := r.goTest(again, "-count=1", "-run=^"+regexp.QuoteMeta(f.test)+"$", f.pkg); err != nil {
		return err
	}
	switch {
	case len(again.failures) > 0:
		f.outcome = "failed twice"
	case again.passed == 0:
		f.outcome = "did not run when retried"
	default:
		f.flaky, f.outcome = true, "passed when retried"
	}
	return nil
}
