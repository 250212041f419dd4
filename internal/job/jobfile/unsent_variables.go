// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/secretvar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const trainerModules = " transformers trl accelerate"

// libraryVariables has the beginnings of the variables that libraries read.
var libraryVariables = []struct {
	library, prefixes string
	// modules are those that bring the library with them. mention shows its use anywhere, as in WandbLogger.
	modules, mention string
}{
	{"Hugging Face", "HF_ HUGGINGFACE_ HUGGING_FACE_ TRANSFORMERS_ TOKENIZERS_ ACCELERATE_", "huggingface_hub datasets tokenizers diffusers peft timm sentence_transformers vllm" + trainerModules, ""},
	{"wandb", "WANDB_", trainerModules, "wandb"},
	{"MLflow", "MLFLOW_", trainerModules, "mlflow"},
	{"Comet", "COMET_", "comet_ml" + trainerModules, "cometlogger"},
	{"Neptune", "NEPTUNE_", "neptune" + trainerModules, "neptunelogger"},
	{"ClearML", "CLEARML_", "clearml" + trainerModules, ""},
	{"PyTorch", "TORCH_ PYTORCH_ NCCL_ CUBLAS_ CUDA_LAUNCH_", "torch torchvision torchrun lightning pytorch_lightning timm" + trainerModules, ""},
	{"Lightning", "PL_", "lightning pytorch_lightning", ""},
	{"TensorFlow", "TF_ TFDS_ TFHUB_ KERAS_", "tensorflow tensorflow_datasets keras", ""},
	{"JAX", "JAX_ XLA_", "jax flax", ""},
	{"Hydra", "HYDRA_", "hydra", ""},
	{"vLLM", "VLLM_", "vllm", ""},
	{"openai", "OPENAI_", "openai", ""},
	{"anthropic", "ANTHROPIC_", "anthropic", ""},
	{"boto3", "AWS_", "boto3 botocore s3fs", ""},
}

var (
	importRE = lazyregexp.New(`(?:^\W*|[;'"]\s*)(?:lazy\s+)?(?:from\s+(\w+)|import\s+([\w., ]+))`)
	// buildVariableRE matches what images of libraries set to describe themselves, and the variables of Terraform.
	buildVariableRE = lazyregexp.New(`_(VERSION|BUILD_NUMBER|ARCH_LIST)$|^TF_(VAR|CLI|TOKEN|PLUGIN)_`)
	// launchVariableRE matches what Volley or a launcher sets for tasks.
	launchVariableRE = lazyregexp.New(`^(SLURM_.*|MASTER_(ADDR|PORT)|(LOCAL_|NODE_)?(RANK|WORLD_SIZE)|OMP_NUM_THREADS)$`)
)

// SendShellVariables is for a job with GetsShell that turns out to run on other machines too. It returns warnings.
func (l *Loaded) SendShellVariables() []*volleyv1.Finding {
	r := &report{late: l.doc.report.late}
	sendShellVariables(r, l.recorder.o, l.Spec, l.doc.root, l.recorder.texts)
	return r.warnings
}

// sendShellVariables is for tasks that do not get the submitter's shell. With a default in place of a variable, one would
// succeed with other settings than by hand. So the settings that the job's code reads are sent. No name tells for certain
// that a value is no secret, so all are sealed.
func sendShellVariables(r *report, o Options, spec *volleyv1.JobSpec, root *node, texts []programText) {
	if hasVariable(spec, sbatch.EnvSecret) || inheritsThisShell(o, spec) {
		return
	}
	maySend := wantsShellEnv(root) && spec.GetContainer() == nil
	var settings, unsent, described []string
	for _, read := range findReadVariables(o, spec, root, texts) {
		value, _ := o.Getenv(read.name)
		if maySend && !read.isOfLibrary && isPortableSetting(read.name, value) {
			settings = append(settings, read.name+"="+value)
			continue
		}
		unsent = append(unsent, read.name)
		described = append(described, fmt.Sprintf("%s (read by %s)", read.name, nameReader(read.reader)))
	}
	shellenv.AddSettings(spec, settings)
	warnOfUnsentVariables(r, o, root, unsent, described)
}

// readVariable is a variable of the shell that a job reads and gives no value.
type readVariable struct {
	name, reader string
	// isOfLibrary says that only a library reads it. Those often describe the machine, as NCCL_SOCKET_IFNAME does.
	isOfLibrary bool
}

func findReadVariables(o Options, spec *volleyv1.JobSpec, root *node, texts []programText) (found []readVariable) {
	unnamed := listUnnamedVariables(o, spec)
	libraries := libraryReaders(unnamed, texts)
	if isMadeByPython(texts[0].text) { // what that script reads to find a Python is no input of the function
		texts = texts[1:]
	}
	for _, name := range unnamed {
		switch reader, isSet := findVariableUse(name, texts); {
		case isListedInShellEnv(root, name) && shellenv.CanCount(name):
			found = append(found, readVariable{name: name, reader: cmp.Or(reader, "the job")})
		case isSet:
		case reader != "":
			found = append(found, readVariable{name: name, reader: reader})
		case libraries[name] != "":
			found = append(found, readVariable{name: name, reader: libraries[name], isOfLibrary: true})
		}
	}
	return found
}

// nameReader hides the file that the Python package makes of a function.
func nameReader(text string) string {
	if isMadeByPython(text) {
		return "the function"
	}
	return text
}

// isPortableSetting is false for a secret, and for what means something else on another machine, as $SCRATCH does.
func isPortableSetting(name, value string) bool {
	isStorable := utf8.ValidString(value) && len(value) <= maxVariable
	isOfThisMachine := !shellenv.CanCount(name) || slices.ContainsFunc(filepath.SplitList(value), filepath.IsAbs)
	return isStorable && !isOfThisMachine && !secretvar.IsSecret(name, value)
}

// warnOfUnsentVariables takes the names of the variables, and the same with who reads each.
func warnOfUnsentVariables(r *report, o Options, root *node, names, described []string) {
	if len(names) == 0 {
		return
	}
	var keys []string
	plain, secrets := splitSecrets(o, secretvar.IsSecret, names)
	if len(plain) > 0 {
		keys = append(keys, "`passEnv: ["+strings.Join(plain, ", ")+"]`")
	}
	if len(secrets) > 0 {
		keys = append(keys, "`secrets: ["+strings.Join(secrets, ", ")+"]`")
	}
	hint := "write " + strings.Join(keys, " and ")
	if o.singleCommand {
		hint = finding.VariablesNotSent.CommandRemedy
	}
	r.warn(programLocation(root), finding.VariablesNotSent.NewWithRemedy(names[0], "set in your shell, but not sent to tasks: "+strings.Join(described, ", "), hint,
		"names", strings.Join(names, ", ")))
}

// inheritsThisShell reports whether the login of `loginEnv` is the submitter's shell, which sbatch passes to the workers.
func inheritsThisShell(o Options, spec *volleyv1.JobSpec) bool {
	getsLogin := spec.GetLoginEnv() || spec.GetAutoLoginEnv()
	return getsLogin && spec.GetContainer() == nil && cmp.Or(strings.Fields(o.On)...) == "slurm"
}

// isMadeByPython reports whether the Python package has written a command, for a function or for Hydra.
func isMadeByPython(command string) bool {
	return strings.Contains(command, ".volley-function/") || strings.Contains(command, "/.launcher-")
}

// listUnnamedVariables returns those of the shell that neither the job nor a launcher sets.
func listUnnamedVariables(o Options, spec *volleyv1.JobSpec) []string {
	return slices.DeleteFunc(shellVariables(o), func(name string) bool {
		isOfGroup := func(g *volleyv1.NodeGroup) bool { return hasVariable(&volleyv1.JobSpec{Env: g.GetEnv()}, name) }
		return hasVariable(spec, name) || launchVariableRE.MatchString(name) || slices.ContainsFunc(spec.GetMultiNode().GetGroups(), isOfGroup)
	})
}

// programLocation is that of the key that says what a job runs.
func programLocation(root *node) *volleyv1.FilePosition {
	if e := root.firstOf("command", "run", "multiNode", "image"); e != nil {
		return e.key.location()
	}
	return root.location()
}

// libraryReaders returns, by variable, the library of the job that reads it.
func libraryReaders(variables []string, texts []programText) map[string]string {
	readers := map[string]string{}
	var imported map[string]bool
	for _, lib := range libraryVariables {
		own := slices.DeleteFunc(slices.Clone(variables), func(name string) bool {
			begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
			return !slices.ContainsFunc(strings.Fields(lib.prefixes), begins) || buildVariableRE.MatchString(name)
		})
		if len(own) == 0 {
			continue
		}
		if imported == nil {
			imported = importedModules(texts)
		}
		mentions := func(t programText) bool {
			return lib.mention != "" && strings.Contains(strings.ToLower(t.text), lib.mention)
		}
		if slices.ContainsFunc(strings.Fields(lib.modules), func(m string) bool { return imported[m] }) || slices.ContainsFunc(texts, mentions) {
			for _, name := range own {
				readers[name] = lib.library
			}
		}
	}
	return readers
}

// importedModules returns the packages that Python code imports, and the programs and modules that shell lines start.
func importedModules(texts []programText) map[string]bool {
	found := map[string]bool{}
	addFirstName := func(text string) { found[identifierRE.FindString(text)] = true }
	for _, t := range texts {
		for line := range strings.Lines(t.text) {
			if t.isShell {
				_, module, _ := strings.Cut(line, " -m ")
				addFirstName(line)
				addFirstName(module)
			}
			if !strings.Contains(line, "import ") {
				continue
			}
			for _, match := range importRE.FindAllStringSubmatch(strings.Replace(line, " -c ", ";", 1), -1) {
				for module := range strings.SplitSeq(match[1]+match[2], ",") {
					addFirstName(module)
				}
			}
		}
	}
	return found
}

// findVariableUse returns the name of the first text that reads a variable, and whether the job's code gives the
// variable a value that does not depend on the one it had.
func findVariableUse(name string, texts []programText) (reader string, isSet bool) {
	var direct, assigned *regexp.Regexp
	for _, t := range texts {
		if !strings.Contains(t.text, name) || !identifierRE.MatchString(name) {
			continue
		}
		if direct == nil {
			quoted := regexp.QuoteMeta(strings.ToValidUTF8(name, ""))
			direct = regexp.MustCompile(`(?:(?i:env(?:iron)?)(?:[.:]+\w+)?[(\[{]\s*["']|env[.:]\s*|ENV\{|(\$\{?))` + quoted + `\b`)
			// Without indentation, so under no condition.
			assigned = regexp.MustCompile(`^(?:(?:os\.)?environ\[["']` + quoted + `["']\]\s*=[^=]|(?:export |for )?` + quoted + `(=| in ))`)
		}
		// In such a file the name may reach the call through a constant or a function.
		readsSome := name == strings.ToUpper(name) && (strings.Contains(t.text, "environ") || strings.Contains(t.text, "getenv"))
		for line := range strings.Lines(t.text) {
			if !strings.Contains(line, name) {
				continue
			}
			set := assigned.FindStringSubmatch(line)
			if set != nil && (set[1] == "" || t.isShell) {
				value, _, _ := strings.Cut(line[len(set[0]):], ";")
				isSet = isSet || !strings.Contains(value, name) && reader != t.name
			}
			use := direct.FindStringSubmatch(line)
			isQuoted := strings.Contains(line, `"`+name+`"`) || strings.Contains(line, "'"+name+"'")
			if use != nil && (use[1] == "" || t.isShell || strings.Contains(line, "expandvars")) || readsSome && isQuoted {
				reader = cmp.Or(reader, t.name)
			}
		}
	}
	return reader, isSet
}
