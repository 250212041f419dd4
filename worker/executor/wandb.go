// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"fmt"
	"os"

	"github.com/volley-batch/volley/internal/job/wandb"
	"github.com/volley-batch/volley/sharding"
)

// wandbFlushVariable is the seconds after which wandb writes what a program has logged. Its default, 15, would delay stop rules.
const wandbFlushVariable = "WANDB_X_TRANSACTION_LOG_FLUSH_INTERVAL"

// passWandbConfig gives the task of a W&B sweep file its point: in the macros of the expanded command, and for wandb.config.
func passWandbConfig(b *commandBuilder, c *execution) error {
	agent := sharding.SweepOf(c.task.Spec).GetWandb()
	if agent == nil {
		return nil
	}
	config, path := wandb.NewConfig(agent, c.parameters), c.sharedScript()
	b.args = config.ExpandMacros(b.args, path+".json")
	if len(b.args) == 0 {
		return errors.New("command: it has no words with these parameters")
	}
	b.env.Set(wandb.ConfigVariable, path+".yaml")
	b.env.Set(wandbFlushVariable, "1")
	removeWandbConfig(c)
	return c.rights.Do(func() error {
		return errors.Join(writeWandbConfig(path+".yaml", config.YAML()), writeWandbConfig(path+".json", config.JSON()))
	})
}

func writeWandbConfig(path, text string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o644) // it follows no link that a task has planted
	if err != nil {
		return fmt.Errorf("write the parameters for wandb: %w", err)
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// removeWandbConfig must be called before checking which files the task has left.
func removeWandbConfig(c *execution) {
	if c.dir != "" && sharding.SweepOf(c.task.Spec).GetWandb() != nil {
		c.removeFile(c.sharedScript() + ".yaml")
		c.removeFile(c.sharedScript() + ".json")
	}
}
