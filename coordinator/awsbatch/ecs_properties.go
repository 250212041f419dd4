// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"slices"
)

// ecsProperties is the newer form of containerProperties. Volley runs it if it has one container.
type ecsProperties struct {
	TaskProperties []ecsTask `json:"taskProperties"`
}

type ecsPropertiesOverride struct {
	TaskProperties []struct {
		Containers []containerOverrides `json:"containers"`
	} `json:"taskProperties"`
}

// containers returns the containers of the task, each with the task's volumes and platform.
func (p *ecsProperties) containers() ([]*containerProperties, error) {
	if len(p.TaskProperties) != 1 {
		return nil, clientError("ecsProperties.taskProperties must have exactly one element, not %d", len(p.TaskProperties))
	}
	task := p.TaskProperties[0]
	if len(task.Containers) == 0 || slices.Contains(task.Containers, nil) {
		return nil, clientError("ecsProperties.taskProperties must contain containers")
	}
	list := make([]*containerProperties, len(task.Containers))
	for i, c := range task.Containers {
		list[i] = &containerProperties{containerFields: c.containerFields, members: c.members}
		list[i].Volumes, list[i].RuntimePlatform = task.Volumes, task.RuntimePlatform
	}
	return list, nil
}

// withOverrides returns the properties of a job. o may be nil.
func (p *ecsProperties) withOverrides(o *ecsPropertiesOverride) (*ecsProperties, error) {
	if o == nil || len(o.TaskProperties) == 0 {
		return p, nil
	}
	if _, err := p.containers(); err != nil {
		return nil, err
	}
	if len(o.TaskProperties) > 1 {
		return nil, clientError("ecsPropertiesOverride.taskProperties must have exactly one element, not %d", len(o.TaskProperties))
	}
	task := p.TaskProperties[0]
	task.Containers = slices.Clone(task.Containers)
	for _, over := range o.TaskProperties[0].Containers {
		i := slices.IndexFunc(task.Containers, func(c *containerProperties) bool {
			return c.Name == over.Name || len(task.Containers) == 1 && (c.Name == "" || over.Name == "")
		})
		if i < 0 {
			return nil, clientError("ecsPropertiesOverride: the job definition has no container with the name %.200q", over.Name)
		}
		task.Containers[i] = task.Containers[i].withOverrides(&over)
	}
	return &ecsProperties{TaskProperties: []ecsTask{task}}, nil
}

// ecsTask is EcsTaskProperties. It is written as it was read, but for its containers.
type ecsTask struct {
	ecsTaskFields
	members jsonObject
}

type ecsTaskFields struct {
	Containers      []*containerProperties `json:"containers"`
	Volumes         []volume               `json:"volumes"`
	RuntimePlatform runtimePlatform        `json:"runtimePlatform"`
}

func (t *ecsTask) UnmarshalJSON(data []byte) error {
	return unmarshalBoth(data, &t.ecsTaskFields, &t.members)
}

func (t *ecsTask) MarshalJSON() ([]byte, error) {
	out := t.members.clone()
	out["containers"] = mustMarshal(t.Containers)
	return json.Marshal(out)
}
