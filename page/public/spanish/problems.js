// The errors of the shop in Spanish, except those of `../rejections.js`. `src/domain/problems.md` lists them
// all, and a test checks that each has a translation.

const RETRY = "Inténtalo de nuevo.";

/** @type {Record<string, string>} */
export const PROBLEMS = {
  // every service
  "cross-site-request": "La petición viene de otro sitio. Usa la página de la tienda.",
  "not-found": "La tienda no encuentra lo que se pidió.",
  "unknown-fault-point": "No hay un punto de fallo con ese nombre.",
  "method-not-allowed": "Esta dirección no admite ese método.",
  "body-too-large": "La petición es demasiado grande.",
  "unsupported-media-type": "La petición debe ser JSON.",
  "wrong-service": "Una dirección de la tienda lleva a otro servicio. No se hizo nada.",
  "wrong-instance": `La petición era para otra instancia. ${RETRY}`,
  "unknown-host":
    "La tienda no conoce este nombre de servidor. Detrás de un túnel o proxy, iníciala con --public-url.",
  "internal": "El servicio tuvo un error inesperado. Su registro tiene la causa.",
  "not-ready": "Un servicio aún no está listo.",
  "database-mismatch": "Las bases de datos de la tienda no se corresponden. Avisa a quien la administra.",
  "unspecified": "Otro servidor, quizá un proxy, respondió con un error.",
  // events and purchases
  "idempotency-key-missing": "Falta la clave de compra (Idempotency-Key).",
  "idempotency-key-invalid": "La clave de compra (Idempotency-Key) no es válida.",
  "unknown-strategy": "No hay una estrategia con ese nombre.",
  "mixed-currencies": "Los eventos tienen monedas distintas. Haz una compra por moneda.",
  // the box office
  "records-damaged": "Hay registros dañados, y podrían ocultar un cobro.",
  "lock-cluster-unavailable": "Ningún miembro del clúster de bloqueo pudo responder.",
  // holds and payments
  "hold-not-found": "No hay una reserva con ese id.",
  "payment-not-found": "No hay un pago con ese id.",
  "hold-mismatch": "La reserva con ese id tiene otro comprador u otros boletos.",
  "hold-closed": "La reserva se liberó, y su id no se puede usar otra vez.",
  "hold-confirmed": "La reserva ya se convirtió en boletos. Cancela la compra.",
  "payment-voided": "La autorización terminó sin cobro.",
  "payment-captured": "El pago ya se cobró. Solo se puede reembolsar.",
  "payment-not-authorized": "El pago no tiene autorización.",
  "payment-mismatch": "El pago con ese id tiene otros valores.",
  "refund-mismatch": "El reembolso con ese id tiene otros valores.",
  "currency-mismatch": "El importe y el pago tienen monedas distintas.",
  "over-refund": "Los reembolsos superarían el cobro.",
  "payment-in-progress": `Otra petición trabaja en este pago. ${RETRY}`,
  "payment-unknown": "La pasarela de pago no respondió, y quizá cobró. Repite la petición sin cambios.",
  // the card gateway
  "card-declined": "El banco simulado rechazó la tarjeta.",
  "authorization-not-found": "La autorización no existe.",
  "authorization-voided": "La autorización se anuló o caducó.",
  "already-captured": "Esta autorización ya se cobró.",
  "reference-closed": "La referencia se anuló y no admite otra autorización.",
  "key-reused": "La clave de pago ya se usó para otra petición.",
  "exceeds-authorization": "El cobro supera la autorización.",
  "processor-unavailable": `La pasarela de pago falló antes de cobrar. ${RETRY}`,
  // the lock cluster
  "other": "El cliente del clúster recibió una respuesta desconocida.",
  "admin-disabled": "El miembro no tiene token de administrador.",
  "not-held": "La sesión no tiene ese bloqueo.",
  "lock-held": "Otra sesión tiene el bloqueo o lo espera.",
  "names-differ": "Ese id de adquisición se usó para otros bloqueos.",
  "already-acknowledged": "El cliente ya confirmó esa respuesta, y el clúster la olvidó.",
  "never-answered": "El cliente confirmó una respuesta que no existe.",
  "already-released": "El bloqueo ya se liberó.",
  "stale-fencing-token": "El token es antiguo. La escritura fue rechazada.",
  "token-floor-too-high": "Los tokens no pueden subir tanto.",
  "membership-refused": "Los miembros del clúster no se pueden cambiar así, o no ahora.",
  "last-member": "No se puede quitar el último miembro con voto.",
  "session-expired": "La sesión terminó y no tiene bloqueos.",
  "not-leader": "El líder es otro miembro.",
  "upgrade-required": "Esta dirección usa un protocolo binario.",
  "too-many-unacknowledged": "La sesión tiene demasiadas respuestas sin confirmar.",
  "too-many-acquisitions": "El clúster alcanzó su límite de adquisiciones.",
  "too-many-sessions": "El clúster alcanzó su límite de sesiones.",
  "too-many-names": "El clúster alcanzó su límite de bloqueos.",
  "too-many-waiters": `La cola del bloqueo está llena. ${RETRY}`,
  "no-leader": "Hay una elección en curso, o falta la mayoría de los miembros.",
  "shutting-down": "El miembro se está deteniendo.",
  "membership-pending": "Un cambio de miembros aún no está confirmado.",
};
