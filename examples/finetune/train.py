# SPDX-License-Identifier: Apache-2.0
"""Fine-tunes the last layer of MiniLM to tell praise from complaints, and keeps its best epoch."""

import argparse
import csv

from transformers import (
    AutoModelForSequenceClassification,
    AutoTokenizer,
    Trainer,
    TrainingArguments,
    set_seed,
)


def make_trainer(model_name: str, learning_rate: float = 0) -> Trainer:
    set_seed(0)
    tokenizer = AutoTokenizer.from_pretrained(model_name)
    model = AutoModelForSequenceClassification.from_pretrained(model_name, num_labels=2)
    model.bert.embeddings.requires_grad_(False)
    model.bert.encoder.layer[:-1].requires_grad_(False)
    with open("reviews.csv", newline="", encoding="utf-8") as file:
        rows = [{**tokenizer(row["text"]), "label": int(row["label"])} for row in csv.DictReader(file)]
    arguments = TrainingArguments(
        "out",
        learning_rate=learning_rate,
        num_train_epochs=6,
        eval_strategy="epoch",
        save_strategy="epoch",
        save_total_limit=2,
        load_best_model_at_end=True,
    )
    return Trainer(model, arguments, train_dataset=rows[:32], eval_dataset=rows[32:], processing_class=tokenizer)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--learning_rate", type=float, default=1e-3)
    parser.add_argument("--resume_from_checkpoint")
    args = parser.parse_args()
    trainer = make_trainer("sentence-transformers/all-MiniLM-L6-v2", args.learning_rate)
    trainer.train(resume_from_checkpoint=args.resume_from_checkpoint)
    trainer.save_model("model")
