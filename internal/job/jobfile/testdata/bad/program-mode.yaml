command: [./plain.sh]
