// SPDX-License-Identifier: Apache-2.0

package crawl

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/manualtest"
)

// The defaults are small, so that all benchmarks do not take long. `make bench-crawl` has those of the manual.
var (
	siteCount   = flag.Int("sites", 3, "number of sites")
	pageCounts  = flag.String("pages", "12", "pages of each site; several numbers with commas")
	rate        = flag.Int("rate", 50, "requests a second for each site")
	latency     = flag.Duration("latency", 20*time.Millisecond, "time until a site answers")
	slowLatency = flag.Duration("slow-latency", 100*time.Millisecond, "the same for the slow site")
	python      = flag.String("python", "", "a Python that has Scrapy, and runs both crawlers; default: only Volley runs, with python3")
	binary      = flag.String("volley", "", "the program; default: it is built")
	settings    = flag.String("set", "", "further keys of Volley's job, as in 'concurrency=16 resources.cpu=0.1'")
)

const guide = "docs/guides/rate-limits.md"

func TestMain(m *testing.M) { os.Exit(buildtest.Run(m)) }

// BenchmarkCrawl crawls all pages of all sites, of which one is slow.
func BenchmarkCrawl(b *testing.B) {
	volley := *binary
	if volley == "" {
		volley = filepath.Join(b.TempDir(), "volley")
		if err := buildtest.Build(b.Context(), volley, "cmd/volley"); err != nil {
			b.Fatal(err)
		}
	}
	for text := range strings.SplitSeq(*pageCounts, ",") {
		pages, err := strconv.Atoi(text)
		if err != nil || pages < 1 {
			b.Fatalf("-pages has %q, which is no number of pages", text)
		}
		name := fmt.Sprintf("sites=%d/pages=%d/rate=%d/by=", *siteCount, pages, *rate)
		b.Run(name+"volley", func(b *testing.B) {
			measureCrawls(b, pages, func(dir string) *exec.Cmd { return prepareVolley(b, volley, dir, pages**siteCount) })
		})
		if *python != "" {
			b.Run(name+"scrapy", func(b *testing.B) {
				measureCrawls(b, pages, func(dir string) *exec.Cmd { return prepareScrapy(b, dir) })
			})
		}
	}
}

// measureCrawls runs the command that prepare returns for a folder with start.csv.
func measureCrawls(b *testing.B, pages int, prepare func(dir string) *exec.Cmd) {
	for b.Loop() {
		sites := startSites(b, *siteCount, pages)
		dir := b.TempDir()
		lines := []string{"url"}
		for _, s := range sites {
			lines = append(lines, s.origin+"/page/0")
		}
		writeFile(b, filepath.Join(dir, "start.csv"), strings.Join(lines, "\n")+"\n")
		cmd := prepare(dir)
		began := time.Now()
		reportUsage(b, measureCommand(b, cmd), pages*len(sites))
		reportSites(b, sites, began, time.Since(began))
	}
	b.ReportMetric(0, "ns/op")
}

func reportUsage(b *testing.B, u usage, pages int) {
	b.ReportMetric(u.took.Seconds(), "s")
	b.ReportMetric(u.cpu.Seconds()*1000/float64(pages), "cpu-ms/page")
	b.ReportMetric(u.ownCPU.Seconds()*1000/float64(pages), "own-cpu-ms/page")
	b.ReportMetric(float64(u.peakKiB>>10), "MiB")
	b.ReportMetric(float64(u.ownKiB>>10), "own-MiB")
	b.ReportMetric(float64(u.mostProcesses), "processes")
}

func reportSites(b *testing.B, sites []*site, began time.Time, took time.Duration) {
	var least, othersTook time.Duration
	most := 0
	for n, s := range sites {
		if page := s.firstMissingPage(); page >= 0 {
			b.Fatalf("%s/page/%d was not fetched", s.origin, page)
		}
		least = max(least, s.leastTime(*rate))
		most = max(most, s.mostInOneSecond())
		if n > 0 {
			othersTook = max(othersTook, s.lastArrival().Sub(began))
		}
	}
	b.ReportMetric(took.Seconds()/least.Seconds(), "x-allowed")
	b.ReportMetric(othersTook.Seconds(), "quick-sites-s")
	b.ReportMetric(float64(most), "most-requests/site-s")
}

func prepareVolley(b *testing.B, volley, dir string, records int) *exec.Cmd {
	for _, name := range []string{"crawl.py", "crawl.yaml"} {
		writeFile(b, filepath.Join(dir, name), readFileOfGuide(b, name))
	}
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(b.Context(), volley, args...)
		cmd.Dir = dir
		if *python != "" {
			cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(*python)+":"+os.Getenv("PATH"))
		}
		return cmd
	}
	if output, err := command("limit", "create", "web", "--per-key", "--rate", fmt.Sprintf("%d/1s", *rate)).CombinedOutput(); err != nil {
		b.Fatalf("create the limit: %v\n%s", err, output)
	}
	args := []string{"run", "crawl.yaml", "--set", fmt.Sprintf("map.grow.maxRecords=%d", records)}
	for setting := range strings.FieldsSeq(*settings) {
		args = append(args, "--set", setting)
	}
	return command(args...)
}

func prepareScrapy(b *testing.B, dir string) *exec.Cmd {
	spider, err := filepath.Abs("spider.py")
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.CommandContext(b.Context(), *python, "-B", spider, strconv.Itoa(*rate))
	cmd.Dir = dir
	return cmd
}

// readFileOfGuide returns the block of the guide that begins with a comment with the name.
func readFileOfGuide(b *testing.B, name string) string {
	for _, block := range manualtest.Blocks(b, guide) {
		if block.Lines[0] == "# "+name {
			return strings.Join(block.Lines, "\n") + "\n"
		}
	}
	b.Fatalf("%s has no %s", guide, name)
	return ""
}

func writeFile(b *testing.B, path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
}
