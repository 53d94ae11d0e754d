# With LAST_TICKET_IMAGE, Compose builds this file if the image is missing. It only pulls the image, so a wrong name gives an
# error instead of a long compilation.
ARG IMAGE=last-ticket:local
FROM $IMAGE
