command: [/bin/true]
resources:
	cpu: 1
