run: echo `prog {index}`
