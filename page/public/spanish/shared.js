// The Spanish texts that several pages share. Each page, and the pictures, have their own files for the rest.

/** @type {Record<string, string>} */
export default {
  "Lock cluster": "Clúster de bloqueo",
  "The round could not finish.": "La ronda no pudo terminar.",
  "Member {0}": "Miembro {0}",
  "and {0} more": "y {0} más",
  "token {0}": "token {0}",
  "electing a leader…": "eligiendo líder…",
  "majority: {0} of {1}": "mayoría: {0} de {1}",
  "no majority: {0} of {1}": "sin mayoría: {0} de {1}",
  "Without the lock": "Sin el bloqueo",
  "With the lock": "Con el bloqueo",
  "No answer. Is the shop still running?": "Sin respuesta. ¿Sigue abierta la tienda?",
  "Write the price as a number of 0 or more, such as 49.90.":
    "Escribe el precio como un número de 0 o más, por ejemplo 49,90.",
  "{0} can be read in two ways. If you mean {1}, write it like that.":
    "{0} se puede leer de dos maneras. Si quieres decir {1}, escríbelo así.",
  "{0} has {1} decimal places.": "{0} tiene {1} decimales.",
  "This price is too high.": "Este precio es demasiado alto.",
  "Write a whole number without separators, such as 1000.":
    "Escribe un número entero sin separadores, por ejemplo 1000.",
  "{0} sold, {1} on hold, {2} available, {3} oversold, of {4} seats":
    "{0} vendidos, {1} reservados, {2} libres, {3} vendidos de más, de {4} asientos",
  "The server has answered with the error {0}.": "El servidor respondió con el error {0}.",
  "This link is used or too old.": "Este enlace ya se usó o caducó.",
  "This needs the presenter's token.": "Esto necesita el token del presentador.",
  "The shop has printed it at its start, or has read it from PRESENTER_TOKEN. Behind a tunnel or proxy, start the shop with --public-url. On Kubernetes, see helm status. Under Docker Compose:":
    "La tienda lo mostró al iniciar, o lo leyó de PRESENTER_TOKEN. Detrás de un túnel o proxy, inicia la tienda con --public-url. En Kubernetes, mira helm status. Con Docker Compose:",
  "Presenter's token:": "Token del presentador:",
};
