// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// task answers the questions of one file.
type task struct {
	url    string // of the model
	dir    string // the checkpoint directory
	socket string // of the worker
}

// answer is a line of answers.jsonl.
type answer struct {
	Question string `json:"question"`
	Answer   string `json:"answer"`
}

func (t *task) run(ctx context.Context, file string, stdout io.Writer) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	questions := strings.Split(strings.TrimSpace(string(text)), "\n")
	answers, known, err := t.openAnswers()
	if err != nil {
		return err
	}
	defer answers.Close() // the answers are checkpointed
	for _, question := range questions[min(known, len(questions)):] {
		// Stop only between questions: the one in flight is already paid for.
		if ctx.Err() != nil {
			return errors.New("stopped")
		}
		text, err := t.ask(context.WithoutCancel(ctx), question)
		if err != nil {
			return err
		}
		line, err := json.Marshal(answer{question, text})
		if err != nil {
			return err
		}
		if _, err := answers.Write(append(line, '\n')); err != nil {
			return err
		}
		t.save(ctx)
	}
	if _, err := answers.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, err = io.Copy(stdout, answers)
	return err
}

// openAnswers opens the answers that earlier attempts have saved, and counts them.
func (t *task) openAnswers() (*os.File, int, error) {
	f, err := os.OpenFile(filepath.Join(t.dir, "answers.jsonl"), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, 0, err
	}
	text, err := io.ReadAll(f)
	whole := bytes.LastIndexByte(text, '\n') + 1 // a process that was killed may have left half a line
	if err == nil {
		err = f.Truncate(int64(whole))
	}
	if err == nil {
		_, err = f.Seek(int64(whole), io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, bytes.Count(text[:whole], []byte("\n")), nil
}

func (t *task) ask(ctx context.Context, question string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.url, strings.NewReader(question))
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() // it was read
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(text))
	}
	return string(text), err
}

// save commits a checkpoint and retries until it is stored, since further answers could otherwise be
// paid for and lost. After SIGTERM it need not wait: Volley saves the directory once more when the
// process exits.
func (t *task) save(ctx context.Context) {
	for {
		err := t.commit(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		fmt.Fprintln(os.Stderr, "oracle: not saved yet:", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func (t *task) commit(ctx context.Context) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", t.socket)
	if err != nil {
		return err
	}
	defer conn.Close()                                          //nolint:errcheck // its answer counts
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // unblocks the read
	if _, err := io.WriteString(conn, `{"checkpoint": {}}`+"\n"); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadBytes('\n')
	if err != nil {
		return err
	}
	var reply struct{ Error string }
	if err := json.Unmarshal(line, &reply); err != nil || reply.Error != "" {
		return errors.Join(err, errors.New(reply.Error))
	}
	return nil
}
