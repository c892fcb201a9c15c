"""The questions and answers of "Would it fit?". A QuotaReview gives the verdict."""
