command: [@echo]
